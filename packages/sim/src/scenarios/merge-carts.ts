/**
 * Clients of a `merge` namespace that read a key and write it back with the context, as a shopping cart does.
 */
import { type MemberId, type PutRequest, type PutResult, QUORUM, utf8Decode } from "@kvorum/core";
import { type CartWrite, checkCart } from "../checkers/kept-carts.ts";
import { type MergeHistory, TIMEOUT_MS, isKnown } from "../history/merge-history.ts";
import { NAMESPACE, keyBytes } from "../workloads/key-bytes.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";

/** What a client knows of a key after a read, or after its own write. */
export interface CartView {
  readonly key: string;
  readonly context: string;
  readonly values: readonly string[];
}

/** The part of `MergeSteps` that the clients use. */
interface Steps {
  readonly sim: SimCluster;
  readonly history: MergeHistory;
  readonly reached: { add(name: "siblings"): void };
  regionOf(member: MemberId): string;
}

export class MergeCarts {
  readonly writes: CartWrite[] = [];
  readonly #steps: Steps;

  constructor(steps: Steps) {
    this.#steps = steps;
  }

  /** Calls `then` only if the read succeeds. */
  read(member: MemberId, key: string, then: (view: CartView) => void): void {
    const request = {
      r: QUORUM,
      metadataOnly: false,
      repair: "none",
      timeoutMs: TIMEOUT_MS,
    } as const;
    this.#apiOf(member)?.get(
      { ...request, namespace: NAMESPACE, key: keyBytes(key) },
      {
        onGet: (_tag, result) => {
          if (result.code !== "OK") return;
          const live = result.versions().filter(({ kind }) => kind === "value");
          if (live.length > 1) this.#steps.reached.add("siblings");
          then({ key, context: result.token(), values: live.map(({ value }) => utf8Decode(value)) });
        },
      },
      0,
    );
  }

  /** Replaces what `view` has seen by a new value, or deletes it. `then` gets the view in the receipt. */
  write(
    member: MemberId,
    view: CartView,
    kind: "put" | "delete",
    then?: (view: CartView) => void,
    w: number = QUORUM,
  ): void {
    const { sim } = this.#steps;
    const { key, context, values: seen } = view;
    const value = kind === "put" ? String(this.writes.length) : null;
    const region = this.#steps.regionOf(member);
    const beganUs = sim.scheduler.nowUs;
    const write: CartWrite = {
      key,
      value,
      seen,
      w,
      beganUs,
      region,
      dot: null,
      isCertain: false,
      isRefused: false,
    };
    this.writes.push(write);
    this.#put(
      member,
      { key: keyBytes(key), kind, value: keyBytes(value ?? ""), context, w },
      ({ code, text, receipt }) => {
        write.isRefused = code !== "OK" && isKnown(code, text);
        if (receipt === null) return;
        write.dot = receipt.dot;
        write.isCertain = true;
        then?.({ key, context: receipt.token, values: value === null ? [] : [value] });
      },
    );
  }

  /** Reads each key at each of the `readers`, after the regions have converged, and returns the problems. */
  check(readers: readonly MemberId[]): string[] {
    const problems: string[] = [];
    let unanswered = 0;
    for (const key of this.#keys())
      for (const reader of readers) {
        unanswered++;
        this.read(reader, key, ({ values }) => {
          unanswered--;
          problems.push(
            ...checkCart(
              this.writes.filter((write) => write.key === key),
              values,
            ),
          );
        });
      }
    const isRead = unanswered === 0 || this.#steps.sim.passUntil(TIMEOUT_MS, () => unanswered === 0);
    return isRead ? problems : ["refused: a cart cannot be read"];
  }

  deleteAll(member: MemberId): void {
    for (const key of this.#keys())
      this.#put(
        member,
        { key: keyBytes(key), kind: "delete", value: keyBytes(""), context: null, w: QUORUM },
        () => undefined,
      );
  }

  #keys(): Set<string> {
    return new Set(this.writes.map(({ key }) => key));
  }

  #put(
    member: MemberId,
    request: Pick<PutRequest, "key" | "kind" | "value" | "context" | "w">,
    then: (result: PutResult) => void,
  ): void {
    const options = {
      expiryMs: 0,
      fallbacks: "deny",
      durability: "fsync",
      wantReceipt: true,
    } as const;
    this.#apiOf(member)?.put(
      { ...request, ...options, namespace: NAMESPACE, timeoutMs: TIMEOUT_MS },
      { onPut: (_tag, result) => then(result) },
      0,
    );
  }

  #apiOf(member: MemberId) {
    const { process } = this.#steps.sim.member(member);
    return process?.admits({ onDue: () => undefined }, 0) === true ? process.api : null;
  }
}
