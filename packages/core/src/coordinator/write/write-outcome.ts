/** The result of a write as its coordinator knows it, for a frontend or the member that forwarded it. */
import type { Bytes } from "../../base/bytes.ts";
import { latin1Encode } from "../../base/utf8.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { encodeToken } from "../../algorithms/version/context-token.ts";
import { seenOfJoin } from "../../algorithms/merge/siblings.ts";
import type { RemoteReceipt } from "../../wire/receipt.ts";
import type { BuiltWrite } from "./build-record.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { Replication } from "./replication.ts";
import type { PutRequest } from "../request/request.ts";

export interface WriteOutcome {
  readonly code: OutcomeCode;
  readonly text: string;
  readonly existed: boolean;
  /** For `expire`: the key's live value, as in `PutResult`. */
  readonly value?: Bytes | null;
  /** The member that coordinated the write, or 0 if none did. */
  readonly coordinator: MemberId;
  /** The write's receipt. Null if nothing was written, or no receipt was requested. */
  readonly written: RemoteReceipt | null;
  /** Receipts for the earlier writes of a group, if this one replaced any before they were stored. */
  readonly replaced?: readonly RemoteReceipt[];
}

export interface WriteHandler {
  onWriteEnd(end: WriteOutcome): void;
  /** See `ConditionalEndHandler.onStoredInRegion`. */
  readonly onStoredInRegion?: (() => void) | undefined;
}

/** The members that have acknowledged a write. */
export type Holders = Pick<Replication, "place" | "replicas" | "fallbacks" | "fsynced">;

export function receiptFor(
  deps: CoordinatorDeps,
  request: Pick<PutRequest, "namespace" | "key">,
  written: Pick<BuiltWrite, "version" | "seen">,
  replication: Holders,
): RemoteReceipt {
  const scope = { cluster: deps.clusterHash, namespace: request.namespace };
  const seen = written.seen ?? seenOfJoin(written.version, 0);
  return {
    dot: written.version.dot,
    w: replication.place.w,
    replicas: replication.replicas,
    fallbacks: replication.fallbacks,
    fsynced: replication.fsynced,
    token: latin1Encode(encodeToken(scope, request.key, seen)),
  };
}
