/**
 * Chooses the key of each request. The search for a linearization is exponential in the number of concurrent
 * requests, and a request with an unknown outcome is concurrent with all later ones. So keys are replaced
 * before their histories get hard.
 */
import type { Prng } from "@kvorum/core";
import { between, oneIn } from "../environment/draws.ts";
import { drawMix, hasOverwrites, type Mix } from "./commands.ts";
import { GlobalKey } from "./global-key.ts";
import type { KeyHistory } from "./history.ts";

/** Clients contend for the hot keys. The cold ones last long enough to see several faults. */
const HOT = 2;
const COLD = 20;
const COLD_ONE_IN = 8;
/** The model supports at most 63 WATCHes per key. */
const USES_MAX = 50;
const FIRST_STAGE_USES = 30;
const OPEN_MAX = 6;

export interface Key extends KeyHistory {
  readonly mix: Mix;
  /** The position of the key in `KeyPool.all`. */
  readonly index: number;
  /** How often a client has chosen this key. */
  uses: number;
  /** The number of the key's requests that are in flight or have an unknown outcome. */
  open: number;
  /** The number of commands drawn for this key. */
  drawn: number;
  /** Used only in a namespace with global keys. */
  readonly global: GlobalKey;
}

/** See `global-key.ts` for the stages. */
export function isInFirstStage({ mix, uses }: Key): boolean {
  return hasOverwrites(mix) && uses <= FIRST_STAGE_USES;
}

export class KeyPool {
  readonly all: Key[] = [];
  readonly #current = new Map<number, Key>();

  choose(random: Prng): Key {
    const position = oneIn(random, COLD_ONE_IN)
      ? between(random, HOT, HOT + COLD - 1)
      : between(random, 0, HOT - 1);
    let key = this.#current.get(position);
    if (key === undefined || key.uses === USES_MAX || key.open >= OPEN_MAX) {
      const mix = drawMix(random);
      const index = this.all.length;
      const unused = { requests: [], uses: 0, open: 0, drawn: 0, global: new GlobalKey() };
      key = { key: `${mix}-${index + 1}`, index, mix, ...unused };
      this.all.push(key);
      this.#current.set(position, key);
    }
    key.uses++;
    return key;
  }
}
