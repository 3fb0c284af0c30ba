/** Gives core a hardware-accelerated CRC-32C for large inputs, if this platform has a build of it. */
import { useNativeChecksum } from "@kvorum/core/for-bulk-thread";

export async function loadNativeChecksums(): Promise<void> {
  try {
    const { crc32c } = await import("@node-rs/crc32");
    useNativeChecksum(crc32c);
  } catch {
    useNativeChecksum(null);
  }
}
