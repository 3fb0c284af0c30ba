/**
 * Damages stored records, but never the last good copy: a copy may go bad only while another replica holds the very same
 * bytes, as what it has now and where no power cut can take them. Records only grow in what they have seen, so that replica, or whoever has
 * taken over from it, can always give back what was lost. Whatever is lost for good is lost by the store.
 */
import { type Bytes, type MemberId, type Prng, bytesEqual, isRecord, isRecordKey } from "@kvorum/core";
import { pick } from "../world/draws.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { World } from "../world/world.ts";

type Row = readonly [Bytes, Bytes];

/** Whether some copy is bad and has not been replaced yet, or a read is still to fail. */
export function isAnythingCorrupt(world: World): boolean {
  return world.members.some(
    ({ disk }) =>
      disk.misread.isOpen || disk.engineRows().some(([key, value]) => isRecordKey(key) && !isRecord(value)),
  );
}

/** Damages a record of this member, or has one read of it fail. False: there is none that may be corrupt. */
export function corruptRecord(world: World, id: MemberId, random: Prng): boolean {
  const { disk } = world.member(id);
  const candidates = disk.engineRows().filter((row) => mayGoBad(world, id, row));
  // Where replicas differ it matters from whom a copy is fetched.
  const telling = candidates.filter((row) => differs(world, row));
  const [first, ...more] = telling.length > 0 && random.u32() % 4 !== 0 ? telling : candidates;
  if (first === undefined) return false;
  const [key, value] = pick(random, [first, ...more]);
  if (random.u32() % 3 === 0) disk.misread.plant(key, value);
  else disk.spoil(key, random.u32());
  return true;
}

function holds(rows: readonly Row[], key: Bytes, value: Bytes): boolean {
  return rows.some(([k, v]) => bytesEqual(k, key) && bytesEqual(v, value));
}

function differs(world: World, [key, value]: Row): boolean {
  return world.members.some(({ disk }) => {
    return disk.engineRows().some(([k, v]) => bytesEqual(k, key) && !bytesEqual(v, value));
  });
}

function mayGoBad(world: World, id: MemberId, [key, value]: Row): boolean {
  if (!isRecordKey(key) || !isRecord(value)) return false;
  // With several regions, no more copies at a time than one region has.
  const isBad = ({ disk }: SimMember): boolean =>
    disk.misread.isOpenFor(key) || disk.engineRows().some(([k, v]) => bytesEqual(k, key) && !isRecord(v));
  if (
    world.members.filter((member) => member.id !== id && isBad(member)).length >=
    world.options.replicas - 1
  )
    return false;
  return world.members.some(({ id: other, disk }) => {
    if (other === id || disk.misread.isOpenFor(key)) return false;
    return holds(disk.durableRows(), key, value) && holds(disk.engineRows(), key, value);
  });
}
