/**
 * Passwords as they are kept: scrypt of their SHA-256, with a salt for each user. Redis keeps the SHA-256 alone, and its rules
 * `#hash` and `!hash` name a password by that, so they can work here too. scrypt runs in the thread pool, because it takes tens
 * of milliseconds on purpose.
 */
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";

const LOG2_COST = 14;
const BLOCK = 8;
const BYTES = 32;
const MEMORY_BYTES_MAX = 256 * 1024 * 1024;

/** The SHA-256 in hex, as Redis has it. Each character of `password` is one byte. */
export function redisHash(password: string): string {
  return createHash("sha256").update(password, "latin1").digest("hex");
}

/** `scrypt:COST:BLOCK:SALT:HASH`, with a new salt. */
export function protect(password: string): Promise<string> {
  return protectHash(redisHash(password), newRecipe());
}

/** `scrypt:COST:BLOCK:SALT`. */
export function newRecipe(): string {
  return ["scrypt", LOG2_COST, BLOCK, randomBytes(16).toString("base64url")].join(":");
}

/**
 * The kept form of the password with this `redisHash`. Cost and salt are those of `like`, which is a recipe or another kept
 * password. All passwords of a user are made alike, so that equal ones have equal kept forms.
 */
export async function protectHash(hash: string, like: string): Promise<string> {
  const [name, cost, block, salt = ""] = like.split(":");
  const derived = await derive(hash, Buffer.from(salt, "base64url"), Number(cost), Number(block));
  return [name, cost, block, salt, derived.toString("base64url")].join(":");
}

export async function isPassword(password: string, kept: string): Promise<boolean> {
  const found = Buffer.from(await protectHash(redisHash(password), kept));
  const wanted = Buffer.from(kept);
  return wanted.length === found.length && timingSafeEqual(wanted, found);
}

/** Names a kept password to people, and says nothing about it. */
export function passwordId(kept: string): string {
  return createHash("sha256").update(kept).digest("hex").slice(0, 16);
}

function derive(hash: string, salt: Buffer, log2Cost: number, block: number): Promise<Buffer> {
  const options = { N: 2 ** log2Cost, r: block, p: 1, maxmem: MEMORY_BYTES_MAX };
  return new Promise((resolve, reject) => {
    scrypt(hash, salt, BYTES, options, (error, derived) => {
      if (error === null) resolve(derived);
      else reject(error);
    });
  });
}
