/** What the HTTP frontend does with sockets itself, where Node's server has no request to answer or would lose the answer. */
import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import { destroyAfter } from "../transport/destroy-after.ts";
import type { HttpLimits } from "./limits.ts";
import { PROBLEM_TYPE, Problem } from "./problem.ts";

const LINGER_MS = 1_000;
const LINGER_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Closes the sending side, and discards input for a moment without parsing it. Closing with unread input resets the connection, and a
 * client that is still sending a refused body would lose the error (RFC 9112, 9.6).
 */
export function closeLingering(socket: Socket): void {
  if (socket.writableEnded) return;
  let bytes = 0;
  socket.removeAllListeners("data").on("data", (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > LINGER_BYTES_MAX) socket.destroy();
  });
  socket.resume().end(() => destroyAfter(socket, LINGER_MS));
}

/**
 * Answers a request that Node's parser has given up on. `isBusy` says that an earlier request of the connection is running, whose
 * client would mistake the error for its response: the connection is then closed without one.
 */
export function refuseBrokenRequest(code: string, socket: Socket, limits: HttpLimits, isBusy: boolean): void {
  if (!socket.writable || isBusy) {
    socket.destroy();
    return;
  }
  const problem = problemOf(code, limits);
  const body = JSON.stringify(problem);
  const head = `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}\r\ncontent-type: ${PROBLEM_TYPE}`;
  socket.write(`${head}\r\ncontent-length: ${body.length}\r\nconnection: close\r\n\r\n${body}`);
  closeLingering(socket);
}

function problemOf(code: string, { headersMs, requestMs, headerBytesMax }: HttpLimits): Problem {
  if (code === "ERR_HTTP_REQUEST_TIMEOUT")
    return new Problem(
      408,
      `headers must arrive within ${headersMs} ms, and the whole request within ${requestMs} ms (requestMsMax)`,
    );
  if (code === "HPE_HEADER_OVERFLOW")
    return new Problem(
      431,
      `the address and the headers may have ${headerBytesMax} bytes together`,
      "TOOLARGE",
    );
  return new Problem(400, `this is not a request of HTTP/1.1 (${code}); Redis clients have another port`);
}
