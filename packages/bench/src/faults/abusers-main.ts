/** Runs idle and abusive clients in a separate process: `node abusers-main.js PORT`. They continue until the process ends. */
import { Abusers } from "@kvorum/testkit";

process.on("disconnect", () => process.exit());
await Abusers.start(Number(process.argv[2]), { idle: 1_000, abusive: 200 });
process.send?.({ kind: "ready" });
