/**
 * Normalizes a short Lua script to its "form": its tokens, without irrelevant differences. A compare-and-delete script
 * is then recognized however its author spaced, quoted and commented it.
 */

/** Scripts longer than this are not normalized, and so not recognized by form. */
const CHARS_MAX = 2_048;

/** A block comment ends at its brackets, not at the end of its line: code may follow it. */
const TOKENS = /--\[\[[^]*?\]\]|--(?!\[=*\[)[^\n]*|"([^"\\\n]*)"|'([^'\\\n]*)'|[A-Za-z_]\w*|\d+|[=~<>]=|\S/g;

/** Returns the normalized text of a script, or "" if it is too long to be a known script. */
export function formOf(text: string): string {
  if (text.length > CHARS_MAX) return "";
  const tokens: string[] = [];
  for (const [token, double, single] of text.matchAll(TOKENS)) {
    const quoted = double ?? single;
    if (quoted !== undefined) tokens.push(`"${quoted.toLowerCase()}"`);
    else if (token === "pcall") tokens.push("call");
    else if (token !== ";" && !token.startsWith("--")) tokens.push(token);
  }
  const local = tokens[0] === "local" ? tokens[1] : undefined;
  return tokens
    .map((token) => (token === local ? "held" : token))
    .join(" ")
    .replaceAll(/\bif \( ([^()]*(?:\([^()]*\)[^()]*)*) \) then\b/g, "if $1 then");
}
