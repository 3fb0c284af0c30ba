/** The process of the abusive clients: `node abusers-main.js PORT`. They stay until it ends. */
import { Abusers } from "@kvorum/testkit";

process.on("disconnect", () => process.exit());
await Abusers.start(Number(process.argv[2]), { idle: 1_000, abusive: 200 });
process.send?.({ kind: "ready" });
