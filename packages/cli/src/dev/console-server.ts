/**
 * The console's address under `kvorum dev`. It serves the page, and proxies the page's requests to a running
 * member, so that the page outlives all members. It answers `/dev/…` itself. Members have no code for these
 * controls, so they cannot be used against a production cluster.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { readPassword, readText } from "@kvorum/server/text-files";
import {
  ConsoleFiles,
  HttpProblem,
  PROBLEM_TYPE,
  isCrossOrigin,
  isOwnHost,
} from "@kvorum/server/http-checks";
import * as z from "zod";
import { errorMessageOf } from "../shell/failure.ts";
import { MEMBER_VERBS, type ControlResult } from "./control.ts";
import type { LoadCounts } from "./demo-load.ts";
import type { RegionView } from "./demo-regions.ts";
import type { DevDirectory } from "./dev-directory.ts";
import type { Supervisor } from "./supervisor.ts";

const ACTION = z.object({
  verb: z.enum([...MEMBER_VERBS, "isolate", "heal", "add"]),
  member: z.string().default(""),
});
const ACTION_BYTES_MAX = 1_024;
/** How long a member has to answer before the next is asked, and how often its state is checked meanwhile. */
const REPLY_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 50;

export interface ConsoleDeps {
  readonly directory: DevDirectory;
  readonly isSecure: boolean;
  /** Whether the page offers to inject faults. */
  readonly hasControls: boolean;
  readonly supervisor: Supervisor;
  /** The counts of the demo's load; null if none runs. */
  readonly load: () => LoadCounts | null;
  readonly regions: () => readonly RegionView[];
}

export class ConsoleServer {
  readonly #deps: ConsoleDeps;
  readonly #server: http.Server;
  readonly #agent: http.Agent;
  readonly #files = new ConsoleFiles();
  /** The member that answered last. It is asked again, because it has the history of dead members. */
  #preferred = 0;

  constructor(deps: ConsoleDeps) {
    this.#deps = deps;
    const { certificatesDir, caFile } = deps.directory;
    const serve: http.RequestListener = (request, response) => {
      this.#answer(request, response).catch((error: unknown) => {
        const problem = error instanceof HttpProblem ? error : new HttpProblem(400, errorMessageOf(error));
        send(response, problem.status, PROBLEM_TYPE, problem);
      });
    };
    const own = (ending: string): string => readText(join(certificatesDir, `member-1.${ending}`));
    this.#server = deps.isSecure
      ? https.createServer({ cert: own("pem"), key: own("key") }, serve)
      : http.createServer(serve);
    this.#agent = deps.isSecure
      ? new https.Agent({ keepAlive: true, ca: readText(caFile) })
      : new http.Agent({ keepAlive: true });
  }

  async listen(port: number): Promise<void> {
    await once(this.#server.listen(port, "127.0.0.1"), "listening");
  }

  close(): void {
    this.#server.close().closeAllConnections();
    this.#agent.destroy();
  }

  async #answer(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { method, url = "", headers } = request;
    if (!isOwnHost(headers.host, () => false))
      throw new HttpProblem(421, "connect with an IP address or localhost");
    const file = method === "GET" ? await this.#files.respond(url, headers) : null;
    if (file !== null) return void response.writeHead(file.status, file.headers).end(file.body);
    if (!url.startsWith("/dev/") || !this.#deps.hasControls) return this.#proxy(request, response);
    if (isCrossOrigin(headers))
      throw new HttpProblem(403, "cross-origin requests to these controls are not allowed", "NOPERM");
    this.#checkOwner(headers.authorization);
    const { supervisor, load, regions } = this.#deps;
    if (method === "GET" && url === "/dev/state")
      return send(response, 200, "application/json", {
        ...supervisor.state(),
        load: load(),
        regions: regions(),
      });
    if (method !== "POST" || url !== "/dev/action")
      throw new HttpProblem(
        404,
        "not found; the available endpoints are GET /dev/state and POST /dev/action",
      );
    // A cross-origin page cannot send this content type without a CORS preflight.
    if (
      headers["content-type"] !== "application/json" ||
      !(Number(headers["content-length"]) <= ACTION_BYTES_MAX)
    )
      throw new HttpProblem(
        415,
        `the request body must be application/json of at most ${ACTION_BYTES_MAX} bytes`,
      );
    const action = ACTION.parse(JSON.parse(String(await buffer(request))));
    send(response, 200, "application/json", await this.#act(action));
  }

  /** With `--secure`, requires the directory's password. No member is asked, since none may be alive. */
  #checkOwner(authorization = ""): void {
    const { isSecure, directory } = this.#deps;
    if (!isSecure) return;
    const credentials = `default:${readPassword(directory.passwordFile)}`;
    if (
      !timingSafeEqual(
        digestOf(authorization),
        digestOf(`Basic ${Buffer.from(credentials).toString("base64")}`),
      )
    )
      throw HttpProblem.of(
        `${authorization === "" ? "NOAUTH" : "NOPERM"} these controls require the default user and the password from the cluster's 'password' file`,
      );
  }

  #act({ verb, member }: z.output<typeof ACTION>): Promise<ControlResult> {
    const { supervisor } = this.#deps;
    if (verb === "add") return supervisor.answer({ verb, region: "" });
    if (verb !== "isolate" && verb !== "heal") return supervisor.answer({ verb, member });
    return supervisor.answer({ verb: verb === "heal" ? verb : "partition", link: member, oneWay: false });
  }

  async #proxy(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { supervisor } = this.#deps;
    const { members, cuts } = supervisor.state();
    if (request.method !== "GET")
      throw new HttpProblem(
        405,
        `this port serves only the console; send writes to a member's HTTP port, such as ${members[0]?.httpPort}`,
      );
    // The member that reaches the most others has the most complete view of the cluster.
    const running = members.filter(({ state }) => state === "up");
    const reach = (id: number): number =>
      running.filter(
        (other) =>
          !cuts.some(({ from, to }) => (from === id && to === other.id) || (from === other.id && to === id)),
      ).length;
    const rank = ({ id }: (typeof members)[number]): number => 2 * reach(id) + Number(id === this.#preferred);
    let refusal: ProxiedReply | null = null;
    for (const member of running.toSorted((a, b) => rank(b) - rank(a))) {
      const isUp = (): boolean =>
        supervisor.state().members.some(({ id, state }) => id === member.id && state === "up");
      const reply = isUp() ? await this.#ask(member.httpPort, request, isUp).catch(() => null) : null;
      if (reply?.status === 503) refusal = reply;
      if (reply === null || reply.status === 503) continue;
      this.#preferred = member.id;
      return void response.writeHead(reply.status, reply.headers).end(reply.body);
    }
    // Without a member, nothing else would make the page ask for the login that its controls need.
    if (refusal === null && request.headers.authorization === undefined) this.#checkOwner();
    if (refusal === null) throw HttpProblem.of("LOADING no member is responding; start a member");
    response.writeHead(refusal.status, refusal.headers).end(refusal.body);
  }

  /** Sends a request to a member. Rejects as soon as the member is no longer up. */
  async #ask(
    port: number,
    { url, headers }: http.IncomingMessage,
    isUp: () => boolean,
  ): Promise<ProxiedReply> {
    const options = {
      host: "127.0.0.1",
      servername: "",
      port,
      path: url,
      headers,
      agent: this.#agent,
      timeout: REPLY_TIMEOUT_MS,
    };
    const asked = (this.#deps.isSecure ? https : http).get(options);
    asked.on("timeout", () => asked.destroy()).on("error", () => undefined);
    const timer = setInterval(() => isUp() || asked.destroy(), POLL_INTERVAL_MS);
    try {
      const [answer] = (await once(asked, "response")) as [http.IncomingMessage];
      const { connection: _, "keep-alive": __, ...kept } = answer.headers;
      return { status: answer.statusCode ?? 502, headers: kept, body: await buffer(answer) };
    } finally {
      clearInterval(timer);
    }
  }
}

interface ProxiedReply {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

function digestOf(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}

function send(response: http.ServerResponse, status: number, type: string, body: object): void {
  response
    .writeHead(status, { "content-type": type, "cache-control": "no-store" })
    .end(`${JSON.stringify(body)}\n`);
}
