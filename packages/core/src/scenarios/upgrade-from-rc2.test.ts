/** 1.0.0-rc.2 and 1.0.0-rc.3 both announce protocol 19, but only the latter has today's messages. */
import { expect, onTestFinished, test, vi } from "vitest";
import { latin1Decode } from "../base/utf8.ts";
import { HelloCheck } from "../cluster/peers/hello-check.ts";
import { metadataKey } from "../storage/keyspace.ts";
import { TestCluster } from "./cluster.fixture.ts";

/** Lets the members in the returned set announce protocol 19. */
function olderMembers(...ids: number[]): Set<number> {
  const older = new Set(ids);
  const hello = Reflect.get(HelloCheck.prototype, "hello");
  const spy = vi.spyOn(HelloCheck.prototype, "hello").mockImplementation(function (
    this: HelloCheck,
    ...call
  ) {
    const own = hello.apply(this, call);
    return older.has(own.member) ? { ...own, protocolMax: 19 } : own;
  });
  onTestFinished(() => spy.mockRestore());
  return older;
}

test.each([1, 3])("member %i, upgraded from 1.0.0-rc.2, refuses the others until they are upgraded", (id) => {
  const others = [1, 2, 3].filter((each) => each !== id);
  const older = olderMembers(...others);
  const cluster = new TestCluster(3);
  const reasons = () =>
    cluster
      .at(id)
      .member?.status()
      .peers.map(({ state, reason }) => (state === "up" ? state : reason));
  expect(reasons()).toEqual(["up", "up"]);

  // An empty list of rows is a valid address book of 1.0.0-rc.2 only.
  cluster.at(id).kill();
  cluster.at(id).storage.rows.set(latin1Decode(metadataKey("addresses")), Uint8Array.of(0, 0));
  cluster.at(id).boot();
  for (let start = 0; start < 2; start++) {
    cluster.run(10_000);
    const step: unknown = expect.stringMatching(/runs kvorum 1.0.0-rc.2.*stop all members, upgrade all/);
    expect(reasons()).toEqual([step, step]);
    cluster.restart(id);
  }

  older.clear();
  cluster.restart(1, 2, 3);
  cluster.run(10_000);
  expect(reasons()).toEqual(["up", "up"]);
});
