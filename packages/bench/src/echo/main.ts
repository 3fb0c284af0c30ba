/**
 * The echo server: `node main.js PORT` replies `+OK` to every command, as fast as
 * Node can. It parses commands only because it must send one reply for each.
 */
import { createServer } from "node:net";
import { CommandParser } from "./command-parser.ts";

const OK = "+OK\r\n";
/** Preallocated replies: more than the number of commands that fit in a 64 KiB chunk. */
const replies = Buffer.from(OK.repeat(8192));

const server = createServer({ noDelay: true }, (socket) => {
  const parser = new CommandParser();
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    parser.push(chunk);
    let count = 0;
    while (parser.next()) count++;
    if (count > 0) socket.write(replies.subarray(0, count * OK.length));
  });
});
process.on("disconnect", () => process.exit());
server.listen(Number(process.argv[2]), "127.0.0.1", () => process.send?.({ kind: "ready" }));
