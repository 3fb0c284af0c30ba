/**
 * Compresses the bodies of archive objects with Brotli. At its second-fastest level, it compresses as well as
 * deflate, and is twice as fast on JSON and ten times on values that are already compressed.
 *
 * Bodies from before protocol version 23 are deflated, and their first byte tells the two apart, so an
 * archive can have both.
 */
import { promisify } from "node:util";
import { brotliCompress, brotliDecompress, constants, inflateRaw } from "node:zlib";

/** Precedes a Brotli stream. No deflate stream begins with it, because its block type is reserved. */
const BROTLI = 0xff;
/** Large chunks save calls of the thread pool. */
const CHUNKS = { chunkSize: 256 * 1024 };

export async function compress(bytes: Uint8Array): Promise<Buffer> {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 1 };
  return Buffer.concat([Buffer.of(BROTLI), await promisify(brotliCompress)(bytes, { ...CHUNKS, params })]);
}

/** Also reads deflate, the format of headers, and of bodies before protocol version 23. */
export function decompress(bytes: Uint8Array): Promise<Buffer> {
  return bytes[0] === BROTLI
    ? promisify(brotliDecompress)(bytes.subarray(1), CHUNKS)
    : promisify(inflateRaw)(bytes, CHUNKS);
}
