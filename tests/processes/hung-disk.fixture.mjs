// Preloaded into the members of a test. While the file `hang` is in the directory that KVORUM_HANG_DIR names and has this
// process's id in it, no fdatasync returns, as with a disk that hangs. The event loop runs on.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

const flag = join(process.env["KVORUM_HANG_DIR"] ?? "", "hang");
const { fdatasync } = fs;

function hangs() {
  try {
    return fs.readFileSync(flag, "utf8") === String(process.pid);
  } catch {
    return false;
  }
}

/** @param {number} file @param {import("node:fs").NoParamCallback} callback */
function held(file, callback) {
  if (hangs()) setTimeout(() => held(file, callback), 20);
  else fdatasync(file, callback);
}

Object.assign(fs, { fdatasync: held });
syncBuiltinESMExports();
