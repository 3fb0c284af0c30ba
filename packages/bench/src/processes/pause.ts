/** A promise-based sleep. Prefer waiting for an event where there is one. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
