/** The scores of sorted sets, stored as decimal text so that `merge` can add increments up. */
import type { Bytes } from "@kvorum/core";
import { latin1 } from "../../protocol/arguments.ts";

const DECIMAL = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;
const HEXADECIMAL = /^[+-]?0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^[+-]?inf(inity)?$/i;

/** Parses all of `text` like C's `strtod`. NaN if it is not a number. */
export function parseDouble(text: string): number {
  if (DECIMAL.test(text)) return Number(text);
  const sign = text.startsWith("-") ? -1 : 1;
  if (INFINITE.test(text)) return sign * Infinity;
  const [, whole, fraction = "", exponent = "0"] = HEXADECIMAL.exec(text) ?? [];
  if (whole === undefined) return Number.NaN;
  // The power is applied in two steps, because it can be out of range by itself.
  const power = Number(exponent) - 4 * fraction.length;
  const half = Math.trunc(power / 2);
  return sign * Number(`0x${whole}${fraction}`) * 2 ** half * 2 ** (power - half);
}

/** Parses the score in a command. NaN also if it is too large or too small for a double. */
export function parseScore(bytes: Bytes): number {
  const text = latin1(bytes);
  const score = parseDouble(text);
  if (score === 0) return /^[+-]?(0x[0.]*(p|$)|[0.]*(e|$))/i.test(text) ? score : Number.NaN;
  return Number.isFinite(score) || INFINITE.test(text) ? score : Number.NaN;
}

/** The stored form of a score. Like a small sorted set in Redis, it does not keep the sign of zero. */
export function encodeScore(score: number): Bytes {
  return Buffer.from(scoreText(score + 0));
}

/** NaN if `stored` is malformed. */
export function decodeScore(stored: Bytes): number {
  return parseDouble(latin1(stored)) + 0;
}

/** Up to this length, the error of an estimate stays below a quarter of `ESTIMATE_ERROR`. */
const ESTIMATED_BYTES_MAX = 23;
const ESTIMATE_ERROR = 1e-14;
const [MINUS, POINT, ZERO] = [0x2d, 0x2e, 0x30];

/** Like `decodeScore` for a range of `bytes`, and ten times as fast, but the last digits may be wrong. */
export function estimateScore(bytes: Bytes, from: number, to: number): number {
  if (to - from > ESTIMATED_BYTES_MAX) return decodeScore(bytes.subarray(from, to));
  const isNegative = bytes[from] === MINUS;
  let digits = 0;
  let divisor = 0;
  for (let at = isNegative ? from + 1 : from; at < to; at++) {
    const digit = (bytes[at] ?? 0) - ZERO;
    if (digit >= 0 && digit <= 9) {
      digits = 10 * digits + digit;
      divisor *= 10;
    } else if (digit === POINT - ZERO) divisor = 1;
    else return decodeScore(bytes.subarray(from, to));
  }
  return (isNegative ? -digits : digits) / (divisor || 1);
}

/** Compares two estimates like a comparator for sorting. Returns 0 if only the exact scores can tell. */
export function orderOfEstimates(a: number, b: number): number {
  return Math.abs(a - b) > ESTIMATE_ERROR * Math.abs(a) ? a - b : 0;
}

/** Formats a score with the fewest digits that identify it, and with an exponent where Redis 7.2 has one. */
export function scoreText(score: number): string {
  if (score < 0 || Object.is(score, -0)) return `-${scoreText(-score)}`;
  if (score === Infinity) return "inf";
  if (Number.isInteger(score) && score <= 2 ** 62) return score.toFixed(0);
  const scientific = score.toExponential();
  const [digits = "", power] = scientific.replace(".", "").split("e");
  const exponent = Number(power);
  const zeros = exponent + 1 - digits.length;
  if (zeros >= 0) return zeros < 8 ? digits + "0".repeat(zeros) : scientific;
  return zeros > -7 || Math.abs(exponent) < 4 ? String(score) : scientific;
}
