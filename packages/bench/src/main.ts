/** Entry point of `npm run bench`. */
import { run } from "./program.ts";

// Turn signals into a normal exit, so that the exit hook removes the work directory. The servers stop when this process ends.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(130));
process.exitCode = await run(process.argv.slice(2));
