import fc from "fast-check";
import { expect, test } from "vitest";
import { Prng } from "../../base/prng.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { areAllUp, powerOff, settled, wake } from "../../fixtures/cluster/fake-peer.fixture.ts";

/** Time without faults that suffices for a silent link to be dropped, redialed and confirmed. */
const CALM_MS =
  12 * DEFAULT_LIMITS.suspectAfterMs + 2 * DEFAULT_LIMITS.redialMsMax + DEFAULT_LIMITS.handshakeMsMax;

/** Each step begins a fault, or ends it if the member has it already, so faults overlap. */
const step = fc.record({
  fault: fc.constantFrom("mute", "corrupt", "stall", "crash", "powerOff"),
  id: fc.integer({ min: 1, max: 3 }),
  waitMs: fc.nat(6_000),
});

test("all members reconnect once link and member faults stop", () => {
  fc.assert(
    fc.property(fc.nat(), fc.array(step, { minLength: 1, maxLength: 8 }), (seed, steps) => {
      const [cluster, random, faults] = [settled(3), new Prng(seed), new Set<string>()];
      cluster.carry = (from, to, bytes, deliver) => {
        if (faults.has(`corrupt ${from}`) && random.below(4) === 0) bytes[random.below(bytes.length)] = 0x5a;
        if (!faults.has(`mute ${from}`) || to !== (from % 3) + 1) deliver(bytes);
      };
      for (const { fault, id, waitMs } of steps) {
        const member = cluster.at(id);
        // A request makes the fault hit frames in flight.
        if (!member.isAsleep) cluster.read(id, "key", 3, "none");
        if (fault === "mute" || fault === "corrupt") {
          if (!faults.delete(`${fault} ${id}`)) faults.add(`${fault} ${id}`);
        } else if (member.isAsleep) wake(member);
        else if (member.member === null) member.boot();
        else if (fault === "stall") member.isAsleep = true;
        else if (fault === "crash") member.crash();
        else powerOff(member);
        cluster.run(waitMs);
      }
      faults.clear();
      for (const member of cluster.members) {
        if (member.member === null) member.boot();
        wake(member);
      }
      cluster.run(CALM_MS);
      expect(areAllUp(cluster)).toBe(true);
      for (const { ends, fatals } of cluster.members) expect([ends.size, fatals]).toEqual([4, []]);
    }),
    { numRuns: 40 },
  );
});
