/**
 * Cache of the scripts that clients have sent to this member, keyed by the SHA1 that `EVALSHA` uses. Eviction is safe:
 * clients send a script again when they get `NOSCRIPT`.
 */
const SCRIPTS_MAX = 1_000;

export class SentScripts {
  readonly #forms = new Map<string, string>();

  /**
   * Stores a script's `form`, by which known scripts are recognized, under its SHA1. Evicts the oldest entry when the
   * cache is full.
   */
  remember(digest: string, form: string): void {
    const [oldest] = this.#forms.keys();
    if (this.#forms.size >= SCRIPTS_MAX && oldest !== undefined) this.#forms.delete(oldest);
    this.#forms.set(digest, form);
  }

  formOf(digest: string): string {
    return this.#forms.get(digest) ?? "";
  }

  forget(): void {
    this.#forms.clear();
  }
}
