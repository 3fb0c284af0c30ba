/** Stands in for the system namespace in `MemoryMember`: a single value that only conditional writes change. */
import type {
  ConditionalHandler,
  ConditionalRequest,
  GetHandler,
  GetRequest,
  Topology,
  Version,
} from "@kvorum/core";

export class AgreedValue {
  #value: Buffer | null = null;
  #clock = 0;

  get(_request: GetRequest, topology: Topology, handler: GetHandler, tag: number): void {
    const dot = { member: 1, start: 1, clock: this.#clock };
    const version: Version | null =
      this.#value === null ? null : { dot, kind: "value", expiryMs: 0, value: this.#value };
    handler.onGet(tag, {
      code: "OK",
      text: "",
      r: 2,
      answered: [1, 2],
      epoch: topology.epoch,
      nowMs: 0,
      newestLive: () => version,
      versions: () => (version === null ? [] : [version]),
      token: () => "",
    });
  }

  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void {
    const before = this.#value;
    const { condition, operand, change, value } = request;
    const holds =
      condition === "none" || (condition === "absent" ? before === null : before?.equals(operand) === true);
    if (holds && change === "put") {
      this.#value = Buffer.from(value);
      this.#clock++;
    }
    const code = holds ? "OK" : "CONDITION";
    const existed = before !== null;
    handler.onConditional(tag, { code, text: "", existed, bytes: before, read: null, receipt: null });
  }
}
