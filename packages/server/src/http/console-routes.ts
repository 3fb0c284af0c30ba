/** The web console: its public static files, and its API endpoints, which require authentication. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { ZodTypeProvider } from "fastify-type-provider-zod";
import * as z from "zod";
import type { HttpAuthenticator } from "./authenticator.ts";
import { keyAnswerOf, keySummaryOf, recentConflictsOf } from "./key-page.ts";
import { ConsoleFiles, PAGE_PATHS } from "./console-files.ts";

export function addConsoleFiles(app: FastifyInstance): void {
  const files = new ConsoleFiles();
  for (const path of [...PAGE_PATHS, "/runbooks/:name"])
    app.get(path, async ({ url, headers: asked }, reply) => {
      const file = await files.respond(url, asked);
      return file === null
        ? reply.callNotFound()
        : reply.code(file.status).headers(file.headers).send(file.body);
    });
}

export function addConsoleRoutes(v1: FastifyInstance, auth: HttpAuthenticator): void {
  const routes = v1.withTypeProvider<ZodTypeProvider>();
  const sendReport = async ({ raw }: FastifyRequest, reply: FastifyReply, ...words: string[]) =>
    reply.type("application/json").send(await auth.clientOf(raw).call(null, ["KV.ADMIN", ...words]));
  routes.get("/console/overview", (request, reply) => sendReport(request, reply, "OVERVIEW"));
  const member = z.object({ name: z.string() });
  routes.get("/console/member", { schema: { querystring: member } }, (request, reply) =>
    sendReport(request, reply, "MEMBER-REPORT", request.query.name),
  );
  const span = z.object({ seconds: z.string() });
  routes.get("/console/history", { schema: { querystring: span } }, (request, reply) =>
    sendReport(request, reply, "HISTORY", request.query.seconds),
  );
  const inNamespace = z.object({ namespace: z.string() });
  routes.get("/console/conflicts", { schema: { querystring: inNamespace } }, ({ raw, query }) =>
    recentConflictsOf(auth.clientOf(raw), query.namespace),
  );
  const key = z.object({ namespace: z.string(), key: z.base64() });
  routes.get("/console/key-summary", { schema: { querystring: key } }, ({ raw, query }) =>
    keySummaryOf(auth.clientOf(raw), query.namespace, Buffer.from(query.key, "base64")),
  );
  routes.get("/console/key", { schema: { querystring: key } }, ({ raw, query }) =>
    keyAnswerOf(auth.clientOf(raw), query.namespace, Buffer.from(query.key, "base64")),
  );
}
