// The image's health check: exits with 0 if the member in this container answers /healthz, with or without TLS.
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";

const port = process.env["KVORUM_HEALTH_PORT"] ?? "7501";
// A member with `clientCertificates: require` answers only a client that has a certificate.
const [cert, key] = ["KVORUM_CERT", "KVORUM_KEY"].map((name) => {
  const path = process.env[name] ?? "";
  return path === "" ? undefined : readFileSync(path);
});
// The member's certificate is not verified: the request stays in the container, and carries no secret.
const request = {
  host: "127.0.0.1",
  port,
  path: "/healthz",
  agent: false,
  rejectUnauthorized: false,
  cert,
  key,
};

/** @param {typeof http | typeof https} client @returns {Promise<string>} the HTTP status, or the error */
function ask(client) {
  return new Promise((resolve) => {
    client
      .get(request, (response) => resolve(String(response.resume().statusCode)))
      .on("error", (error) => resolve(error.message));
  });
}

const secure = await ask(https);
const plain = secure === "200" ? "" : await ask(http);
if (secure !== "200" && plain !== "200") {
  console.error(`/healthz at port ${port} (KVORUM_HEALTH_PORT): HTTPS: ${secure}; HTTP: ${plain}`);
  process.exitCode = 1;
}
