/**
 * Keeps a connection's commands from reaching a keyspace that its client did not ask for. Many clients send `SELECT 1`
 * when they connect and ignore an error, and a pipeline is sent before any reply is read. After a refused `SELECT` or
 * `KV.USE`, commands on keys are therefore refused too, until the client makes a choice that succeeds.
 */
import type { Bytes } from "@kvorum/core";
import { decimalOf } from "../protocol/decimal.ts";
import type { CommandInfo } from "./command-info.ts";

const REFUSALS = {
  select:
    "ERR this connection has asked for a database that it did not get, so nothing was done; use database 0 (SELECT 0), or a namespace (KV.USE)",
  use: "ERR this connection has asked for a namespace that it did not get, so nothing was done; choose one with KV.USE",
};

export class KeyspaceChoice {
  #unmet: keyof typeof REFUSALS | null = null;

  /**
   * Marks a `SELECT` or `KV.USE` as failed before it runs; only its handler clears the mark. Called before any check,
   * so that every kind of refusal is covered: a missing login or right, `MULTI`, an overload.
   */
  note({ name }: CommandInfo, args: readonly Bytes[]): void {
    const wanted = args[1];
    if (wanted === undefined) return;
    if (name === "kv.use") this.#unmet = "use";
    // Every connection is in database 0, so a refused SELECT 0 leaves it where its client believes it to be.
    else if (name === "select" && decimalOf(wanted) !== 0) this.#unmet ??= "select";
  }

  /** `SELECT 0` has succeeded. It keeps the namespace, so it does not make up for a refused `KV.USE`. */
  onSelected(): void {
    if (this.#unmet === "select") this.#unmet = null;
  }

  /** `KV.USE` or `RESET` has succeeded. */
  onChosen(): void {
    this.#unmet = null;
  }

  /** The error for a command that reads or writes keys; empty when it may run. */
  get refusal(): string {
    return this.#unmet === null ? "" : REFUSALS[this.#unmet];
  }
}
