/** A member process: `node main.js --config FILE [--dir DIR] [--self NAME] [--process NUMBER]`. */
import { parseArgs } from "node:util";
import { runMember } from "./process/run-member.ts";

// A listener keeps SIGUSR1 from opening Node's debugger, as in the launcher of the `kvorum` command.
process.on("SIGUSR1", () => {});

const text = { type: "string" } as const;
const { values } = parseArgs({ options: { config: text, dir: text, self: text, process: text } });
if (values.config === undefined) {
  process.stderr.write("kvorum: --config FILE is missing\n");
  process.exit(2);
}
const self = values.self === undefined ? null : { member: values.self, source: "--self" };
process.exit(
  await runMember({
    config: values.config,
    dir: values.dir ?? null,
    self,
    process: Number(values.process ?? 1),
  }),
);
