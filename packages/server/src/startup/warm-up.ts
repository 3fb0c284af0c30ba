/**
 * Warms a starting member up before it takes clients. V8 optimizes only code that has run often, so the first
 * second of requests would take fifty times as long as later ones. The member therefore sends itself real
 * requests, through its frontend, its peers and its journal. They write a fixed set of keys in the system
 * namespace, which no client, backup or feed sees.
 *
 * During the warm-up, the member serves as a replica, but its peers do not direct clients to it. It skips the
 * warm-up if no other member of its region accepts clients. A member that has just joined skips it too: it
 * holds no partition, so its requests would only load the other members.
 */
import { once } from "node:events";
import { type Socket, connect, createServer } from "node:net";
import { SYSTEM_NAMESPACE, WARM_UP_PREFIX } from "@kvorum/core";
import { DEFAULT_USER, OPEN_ACCOUNT } from "../access/account.ts";
import { type Words, encoded } from "../http/http-session.ts";
import type { RespServer } from "../resp/server.ts";
import { portOf } from "../transport/port-of.ts";

const LOOPBACK = "127.0.0.1";
const REQUESTS = 15_000;
/** Connections are replaced, because V8 discards optimized code at the first new or closing one. */
const REQUESTS_PER_CONNECTION = 150;
/** No request begins after this time. Those in flight end by their timeout. */
const WARM_UP_MS_MAX = 6_000;
const PIPELINE_MAX = 4;
const KEYS = 250;
const VALUE = "v".repeat(256);

const keyOf = (kind: string, keys: number): string =>
  `${WARM_UP_PREFIX}${kind}:${Math.floor(Math.random() * keys)}`;

/** Half of the reads ask for a key that is in no cache, and find no value. */
function plain(number: number): Words {
  return number % 2 === 0
    ? ["GET", keyOf("string", number % 4 === 0 ? KEYS : 1e9)]
    : ["SET", keyOf("string", KEYS), VALUE];
}

function conditional(number: number): Words {
  return number % 2 === 0 ? ["INCR", keyOf("counter", 20)] : ["HSET", keyOf("hash", 20), "f", `${number}`];
}

/** Clients' namespaces take other branches than the system one, so a read-only connection runs those. */
function inDefaultNamespace(number: number): Words {
  return number === REQUESTS_PER_CONNECTION - 1 ? ["SELECT", "0"] : ["GET", keyOf("absent", 1e9)];
}

/** Conditional writes have their own connection, because they may have to wait for other regions. */
const CLIENTS = [plain, plain, plain, plain, plain, conditional, inDefaultNamespace];

/** Resolves to the number of successes. Must end before `resp` listens, as it clears the statistics. */
export async function warmUp(resp: RespServer, isStopRequested: () => boolean): Promise<number> {
  const stats = { ...resp.stats };
  const user = { name: DEFAULT_USER, account: OPEN_ACCOUNT, permissions: null };
  resp.meter.hide();
  const answered = await runClients(
    (socket) => resp.open(socket, socket, SYSTEM_NAMESPACE, user),
    isStopRequested,
  );
  resp.meter.restart();
  Object.assign(resp.stats, stats, { connections: resp.stats.connections });
  return answered;
}

/** `open` hands a socket to the frontend. A client gives up at its first error, such as a full disk. */
async function runClients(open: (socket: Socket) => void, isStopRequested: () => boolean): Promise<number> {
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    // Warm-up connections skip authentication, so those of other processes are refused.
    if ([...sockets].some((own) => isOtherEnd(own, socket))) open(socket);
    else socket.destroy();
  });
  await once(server.listen(0, LOOPBACK), "listening");
  const endMs = performance.now() + WARM_UP_MS_MAX;
  let answered = 0;
  const isOver = (): boolean => answered >= REQUESTS || performance.now() >= endMs || isStopRequested();

  const runClient = async (commandOf: (number: number) => Words): Promise<void> => {
    const socket = connect({ host: LOOPBACK, port: portOf(server), noDelay: true });
    let left = REQUESTS_PER_CONNECTION;
    let awaited = 0;
    let hasFailed = false;
    const send = (): void => {
      awaited = Math.min(left, 1 + Math.floor(Math.random() * PIPELINE_MAX));
      socket.write(Buffer.concat(Array.from({ length: awaited }, () => encoded(commandOf(--left)))));
    };
    sockets.add(socket);
    send();
    socket.setEncoding("latin1").on("data", (text: string) => {
      // No value has a character with which a reply begins, so replies can be counted without parsing.
      const replies = text.match(/[+:$]/g)?.length ?? 0;
      hasFailed ||= /^-[A-Z]/m.test(text);
      if (hasFailed) return void socket.destroy();
      answered += replies;
      if ((awaited -= replies) > 0 || replies === 0) return;
      if (left === 0 || isOver()) socket.end();
      else send();
    });
    await once(socket, "close").finally(() => sockets.delete(socket));
    if (left === 0 && !hasFailed && !isOver() && commandOf !== inDefaultNamespace) await runClient(commandOf);
  };
  await Promise.allSettled(CLIENTS.map(runClient));
  await once(server.close(), "close");
  return answered;
}

function isOtherEnd(own: Socket, { remoteAddress, remotePort }: Socket): boolean {
  return !own.destroyed && own.localAddress === remoteAddress && own.localPort === remotePort;
}
