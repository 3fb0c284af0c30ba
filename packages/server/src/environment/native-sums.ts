/**
 * Gives core a hardware-accelerated CRC-32C for large inputs. If the library has no build for this platform, core keeps
 * using JavaScript.
 */
import { sumNatively } from "@kvorum/core";

export async function loadNativeSums(): Promise<void> {
  try {
    const { crc32c } = await import("@node-rs/crc32");
    sumNatively(crc32c);
  } catch {
    sumNatively(null);
  }
}
