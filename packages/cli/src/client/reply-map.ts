/** Typed access to the maps in `KV.*` replies, which RESP2 sends as flat lists of names and values. */
import { VALUE_TYPES, type ValueType } from "@kvorum/core/for-clients";
import type { Reply } from "./connection.ts";
import { JsonError } from "../shell/json.ts";

export class ReplyMap {
  readonly #values = new Map<string, Reply>();
  readonly #what: string;

  constructor(reply: Reply | undefined, what: string) {
    this.#what = what;
    const items = itemsOf(reply, what);
    for (let i = 0; i + 1 < items.length; i += 2)
      this.#values.set(textOf(items[i], `a name in ${what}`), items[i + 1] ?? null);
  }

  number(name: string): number {
    const value = this.#values.get(name);
    if (typeof value !== "number") throw new JsonError(`${this.#what}.${name}`, "a number");
    return value;
  }

  /** Like `number`, but 0 if the field is absent. */
  optionalNumber(name: string): number {
    return this.#values.has(name) ? this.number(name) : 0;
  }

  text(name: string): string {
    return textOf(this.#values.get(name), `${this.#what}.${name}`);
  }

  optionalText(name: string): string | undefined {
    return this.#values.has(name) ? this.text(name) : undefined;
  }

  bytes(name: string): Buffer {
    const value = this.#values.get(name);
    if (!Buffer.isBuffer(value)) throw new JsonError(`${this.#what}.${name}`, "a string");
    return value;
  }

  /** The field `type` of a version, which a string does not have. */
  valueType(): ValueType {
    const type = this.isNull("type") ? "string" : VALUE_TYPES.find((each) => each === this.text("type"));
    if (type === undefined) throw new JsonError(`${this.#what}.type`, "a value type");
    return type;
  }

  /** The field `versions` of a key's state, newest first. */
  values(): { type: ValueType; value: Buffer; expiryMs: number; dot: string }[] {
    return this.maps("versions").map((version) => ({
      type: version.valueType(),
      value: version.bytes("value"),
      expiryMs: version.optionalNumber("expires_ms"),
      dot: version.text("dot"),
    }));
  }

  isNull(name: string): boolean {
    return (this.#values.get(name) ?? null) === null;
  }

  map(name: string): ReplyMap {
    return new ReplyMap(this.#values.get(name), `${this.#what}.${name}`);
  }

  maps(name: string): ReplyMap[] {
    return this.#items(name).map((item) => new ReplyMap(item, `${this.#what}.${name}`));
  }

  numbers(name: string): number[] {
    return this.#items(name).map((item) => {
      if (typeof item !== "number") throw new JsonError(`${this.#what}.${name}`, "a list of numbers");
      return item;
    });
  }

  texts(name: string): string[] {
    return this.#items(name).map((item) => textOf(item, `${this.#what}.${name}`));
  }

  #items(name: string): readonly Reply[] {
    return itemsOf(this.#values.get(name), `${this.#what}.${name}`);
  }
}

function itemsOf(reply: Reply | undefined, what: string): readonly Reply[] {
  if (reply === undefined || reply === null || typeof reply === "number" || Buffer.isBuffer(reply)) {
    throw new JsonError(what, "a list");
  }
  return reply;
}

function textOf(reply: Reply | undefined, what: string): string {
  if (!Buffer.isBuffer(reply)) throw new JsonError(what, "a string");
  return reply.toString("utf8");
}
