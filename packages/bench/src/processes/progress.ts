/** Prints a progress message to stderr. Stdout is reserved for results. */
export function progress(text: string): void {
  process.stderr.write(`${text}\n`);
}
