// A vitest runner that skips every test and file that would start after KVORUM_TEST_UNTIL (ms since 1970). Running
// tests are allowed to finish: an aborted test would keep running during its file's clean-up, and fail because of that.
import { TestRunner } from "vitest";

const untilMs = Number(process.env["KVORUM_TEST_UNTIL"] ?? Infinity);

export default class DeadlineRunner extends TestRunner {
  /** @override @param {Parameters<TestRunner["onBeforeRunSuite"]>[0]} suite */
  onBeforeRunSuite(suite) {
    if (Date.now() >= untilMs) suite.mode = "skip";
    return super.onBeforeRunSuite(suite);
  }

  /** @override @param {Parameters<TestRunner["onBeforeRunTask"]>[0]} test */
  onBeforeRunTask(test) {
    if (Date.now() >= untilMs) test.mode = "skip";
    return super.onBeforeRunTask(test);
  }
}
