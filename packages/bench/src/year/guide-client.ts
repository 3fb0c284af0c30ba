/** Takes the code of the application's client from the connect guide, so that the two cannot differ. */
import { createRequire } from "node:module";
import { BenchFailure } from "../processes/failure.ts";
import { readDocument } from "../report/page.ts";
import { membersOf } from "./lab-cluster.ts";

const GUIDE = "docs/guides/connect.md";

/**
 * Returns the source of a module whose `connect(username, password)` creates the guide's ioredis client in
 * cluster mode. The client's seeds are the first `size` members of `region`.
 */
export function guideClientSource(region: string, size = 3): string {
  const [, imports, code] =
    /^### ioredis [^]*?```js\n((?:import .*\n)+)([^]*?)^\/\/ Behind a load balancer:/m.exec(
      readDocument(GUIDE),
    ) ?? [];
  if (imports === undefined || !code?.includes('username: "shop"') || !code.includes('"db-1"'))
    throw new BenchFailure("PAGE", `${GUIDE} lacks the code that connects ioredis to db-1 as the user shop`);
  const body = code
    .replace('username: "shop"', "username")
    .replace(/\["db-1".*?\]/, JSON.stringify(membersOf(region, size)));
  return [
    imports.replace('"ioredis"', JSON.stringify(createRequire(import.meta.url).resolve("ioredis"))),
    `export function connect(username, password) {${body}return store;\n}`,
  ].join("\n");
}
