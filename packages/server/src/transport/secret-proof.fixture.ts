/** Lets tests pass the secret proof on a peer port with plain sockets. */
import type { Socket } from "node:net";
import { SecretProof } from "./secret-proof.ts";

export const TEST_SECRET = Buffer.from("known to the members of a test, and to its sockets");

/**
 * Runs the proof of `TEST_SECRET` and resolves when both sides have passed. Bytes that followed the proof stay readable
 * from the socket.
 */
export function prove(socket: Socket, role: "caller" | "listener"): Promise<void> {
  return new Promise((resolve, reject) => {
    const proof = new SecretProof(TEST_SECRET, role, (bytes) => socket.write(bytes));
    const onData = (chunk: Buffer): void => {
      const step = proof.take(chunk);
      if (step === "more") return;
      socket.off("data", onData);
      socket.pause();
      if (proof.rest.length > 0) socket.unshift(proof.rest);
      if (step === "proven") resolve();
      else reject(new Error("the other side does not know the secret"));
    };
    socket.on("data", onData);
    if (role === "caller") proof.start();
  });
}
