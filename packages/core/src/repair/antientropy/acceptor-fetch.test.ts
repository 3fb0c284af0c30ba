import { expect, test } from "vitest";
import { NEW_ACCEPTOR, encodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { KEY, OneReplica } from "../../fixtures/repair/one-replica.fixture.ts";
import { acceptorKey } from "../../storage/keyspace.ts";
import { type AcceptorFetchDeps, copyAcceptors, fetchAcceptors } from "./acceptor-fetch.ts";
import type { ActorFloorReport } from "./actor-floor.ts";

test("a peer counts as recovering if it was in any reply, even one whose page had to be fetched again with values", () => {
  const replica = new OneReplica(null);
  const trimmed = encodeAcceptorRow({ ...NEW_ACCEPTOR, accepted: { epoch: 1, clock: 5, member: 2 } });
  const page = { rows: [{ key: acceptorKey(KEY), value: trimmed }], next: EMPTY_BYTES };
  const replies = [
    { ...page, actorFloor: 7, isRecovering: true },
    { ...page, actorFloor: 0, isRecovering: false },
  ];
  const adopted: ActorFloorReport[] = [];
  const ranks = { shared: () => [] };
  const deps = replica.depsWith<AcceptorFetchDeps>({
    calls: {
      call(_peer: number, call: unknown, _request: unknown, ended: unknown) {
        const reply = call === fetchAcceptors ? replies.shift() : null;
        (ended as (result: object) => void)({ code: "OK", reply, bytes: 0 });
      },
    },
    hashTrees: { trees: { ranks, isComparable: () => false } as never },
    actorFloor: { adopt: (report) => void adopted.push(report) },
  });
  const partitionCount = replica.topology.preferenceLists.length;
  const partitions = [...replica.topology.preferenceLists.keys()];
  copyAcceptors(deps, 2, { partitionCount, partitions, decisions: "all" }, () => undefined);
  replica.run(10);
  expect([replies, adopted]).toEqual([[], [{ actorFloor: 7, isRecovering: true }]]);
});
