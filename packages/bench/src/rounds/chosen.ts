/** Implements `--only`: true if `name` contains one of `words`, or if `words` is empty. */
export function isChosen(name: string, words: readonly string[]): boolean {
  return words.length === 0 || words.some((word) => name.includes(word));
}
