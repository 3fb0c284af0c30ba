/**
 * Reads and writes a simulated cluster by region, and restores an archive into it with the steps of
 * `kvorum restore`.
 */
import {
  ALL_SLOTS,
  type Bytes,
  EMPTY_BYTES,
  type MemberApi,
  type OutcomeCode,
  QUORUM,
  type Task,
  isActive,
} from "@kvorum/core";
import type { Omissions, RestoreSelection, RestoreTarget, TargetAdmin } from "@kvorum/backup";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { keyText } from "./key-bytes.ts";
import { ExternalProgram } from "./remote.ts";

type RestoreSource = Pick<
  ConstructorParameters<ReturnType<typeof backupOf>["Restore"]>[0],
  "archive" | "catalog" | "spill" | "instant"
> & { readonly choice: RestoreSelection; readonly omissions: Omissions };

const TIMEOUT_MS = 2_000;
const ATTEMPTS_MAX = 20;

/** A client that sends each request to a running member of the region that it names. */
export class RegionalClient {
  readonly #sim: SimCluster;
  readonly #code: CoreCode;
  readonly #remote: ExternalProgram;
  readonly #notes = new Map<string, string>();

  constructor(sim: SimCluster, code: CoreCode) {
    this.#sim = sim;
    this.#code = code;
    this.#remote = new ExternalProgram(sim, code);
  }

  /** Runs the simulation until the task has ended, or for `msMax`. */
  finish<Result>(task: Task<Result>, msMax = 120_000): Result | Error {
    const outcomes: (Result | Error)[] = [];
    this.#code.runTask(task, (outcome) => outcomes.push(outcome));
    return this.#sim.passUntil(msMax, () => outcomes.length > 0)
      ? (outcomes[0] as Result | Error)
      : new Error("the task did not end");
  }

  at<Result>(region: string, begin: (api: MemberApi) => Task<Result>): Task<Result> {
    const sim = this.#sim;
    const member = sim.latestTopology.members.find(
      (each) => each.region === region && isActive(each) && sim.member(each.id).state === "running",
    );
    return this.#remote.at(member?.id ?? 1, begin);
  }

  /** Throws `TaskError` unless the request ends with `OK`. */
  *request(
    region: string,
    send: (api: MemberApi, ended: (code: OutcomeCode, text: string) => void) => void,
  ): Task {
    const [code, text] = yield* this.at(region, (api) =>
      this.#code.wait<[OutcomeCode, string]>((resume) => send(api, (...outcome) => resume(outcome))),
    );
    if (code !== "OK") throw new this.#code.TaskError(code, `${code} ${text}`);
  }

  /** A `value` of null deletes the key. */
  write(region: string, namespace: number, key: Bytes, value: Bytes | null, expiryMs = 0): Task {
    const options = {
      context: null,
      w: QUORUM,
      fallbacks: "deny",
      durability: "fsync",
      timeoutMs: TIMEOUT_MS,
      wantReceipt: false,
    } as const;
    const request = {
      kind: value === null ? "delete" : "put",
      namespace,
      key,
      value: value ?? EMPTY_BYTES,
      expiryMs,
      ...options,
    } as const;
    return this.request(region, (api, ended) =>
      api.put(request, { onPut: (_tag, { code, text }) => ended(code, text) }, 0),
    );
  }

  /** Returns the newest value and its expiry as text, which is empty if the key has no value. */
  *read(region: string, namespace: number, key: Bytes): Task<string> {
    const request = {
      namespace,
      key,
      r: QUORUM,
      metadataOnly: false,
      repair: "none",
      timeoutMs: TIMEOUT_MS,
    } as const;
    let found = "";
    yield* this.request(region, (api, ended) =>
      api.get(
        request,
        {
          onGet(_tag, result) {
            found = versionText(result.newestLive());
            ended(result.code, result.text);
          },
        },
        0,
      ),
    );
    return found;
  }

  /**
   * Restores everything through `region`. After `changesMax` changes of namespaces, the command is killed.
   */
  *restore(region: string, source: RestoreSource, changesMax = Infinity): Task {
    const { Rebuild, Restore, leadRestore, targetNamespaces } = backupOf(this.#code);
    const { choice, omissions } = source;
    const admin = this.#adminOf(region, changesMax);
    const rebuild = new Rebuild({
      admin,
      region,
      sources: choice.namespaces,
      existing: "change",
      omissions,
    });
    yield* rebuild.check(null);
    const target = {
      ...this.#target(),
      *namespaces() {
        return targetNamespaces(yield* admin.topology(), region);
      },
      prepare: rebuild.prepare.bind(rebuild),
    };
    const deps = {
      ...source,
      into: null,
      prefix: EMPTY_BYTES,
      slots: ALL_SLOTS,
      archiveId: "simulated",
      target,
    };
    const worker = new Restore({ ...deps, noteEveryMs: 0, keyText, onProgress: () => undefined });
    yield* leadRestore({
      ...deps,
      workers: [worker],
      machines: { isFirst: true, reach: () => this.#atOnce(null) },
    });
  }

  *#retried<Result>(request: () => Task<Result>): Task<Result> {
    for (let attempts = 1; ; attempts++) {
      const outcome = yield* this.#code.attempt(request());
      if (!(outcome instanceof this.#code.TaskError)) return outcome;
      if (outcome.code === "INVALID" || attempts === ATTEMPTS_MAX) throw outcome;
      yield* this.#remote.sleep(100);
    }
  }

  #adminOf(region: string, changesMax: number): TargetAdmin {
    let changes = 0;
    const change = (send: Parameters<RegionalClient["request"]>[1]): Task => {
      if (changes++ >= changesMax) throw new this.#code.TaskError("KILLED", "the restore was killed");
      return this.#retried(() => this.request(region, send));
    };
    return {
      topology: () => this.at(region, (api) => this.#atOnce(api.topology)),
      create: (spec) =>
        change((api, ended) =>
          api.createNamespace(
            { ...spec, timeoutMs: TIMEOUT_MS },
            { onNamespaceCreated: (_tag, code, text) => ended(code, text) },
            0,
          ),
        ),
      change: (_name, request) => change((api, ended) => api.changeMembers(request, TIMEOUT_MS, ended)),
      pause: () => this.#remote.sleep(200),
    };
  }

  #target(): Omit<RestoreTarget, "namespaces"> {
    const write: RegionalClient["write"] = (...request) => this.#retried(() => this.write(...request));
    return {
      nowMs: () => this.#sim.member(1).process?.api?.nowMs() ?? 0,
      export: (request, { region = "" }) =>
        this.#retried(() => this.at(region, ({ changes }) => changes.export(request))),
      *write({ id, region = "" }, keys) {
        for (const { key, values } of keys)
          yield* write(region, id, key, values.at(-1)?.value ?? null, values.at(-1)?.expiryMs);
      },
      flush: () => this.#atOnce(0),
      note: (name) => this.#atOnce(this.#notes.get(name) ?? ""),
      replaceNote: (name, _before, after) => this.#atOnce(this.#notes.set(name, after).get(name) ?? ""),
    };
  }

  #atOnce<Value>(value: Value): Task<Value> {
    return this.#code.wait((resume) => resume(value));
  }
}

export function versionText(version: { readonly value: Bytes; readonly expiryMs: number } | null): string {
  return version === null ? "" : `${keyText(version.value)} until ${version.expiryMs}`;
}
