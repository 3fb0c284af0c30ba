/** Error messages for configurations that do not match the schema. */
import type { z } from "zod";
import { nearest } from "./nearest.ts";
import { knownKeys } from "./schema.ts";

/** A configuration error, located by its path in the document. The line number is looked up later. */
export interface SettingProblem {
  readonly path: readonly PropertyKey[];
  readonly text: string;
}

const kinds: Readonly<Record<string, string>> = {
  string: "a string",
  boolean: "true or false",
  number: "an integer",
  int: "an integer",
  object: "a mapping (key: value)",
  record: "a mapping (key: value)",
  array: "a list",
};

/** Settings of earlier releases, and what replaces each. */
const REMOVED_SETTINGS = new Map([
  ["clients.maxBufferBytes", "set memoryBytes, which determines the size of the client buffers"],
]);

export function schemaProblems(issues: readonly z.core.$ZodIssue[]): SettingProblem[] {
  return issues.flatMap((issue) => {
    if (issue.code !== "unrecognized_keys") return [{ path: issue.path, text: issueText(issue) }];
    return issue.keys.map((key) => ({ path: [...issue.path, key], text: unknownKeyText(issue.path, key) }));
  });
}

function unknownKeyText(section: readonly PropertyKey[], key: string): string {
  const replacement = REMOVED_SETTINGS.get([...section, key].join("."));
  if (replacement !== undefined) return `is no longer a setting; delete it, and ${replacement}`;
  const known = knownKeys(section);
  const suggestion = nearest(key, known);
  if (suggestion !== null) return `is not a known setting; did you mean ${JSON.stringify(suggestion)}?`;
  return `is not a known setting; the valid settings in this section are: ${known.join(", ")}`;
}

function issueText(issue: z.core.$ZodIssue): string {
  switch (issue.code) {
    case "invalid_type":
      if (issue.input === undefined) return "is missing";
      return `must be ${kinds[issue.expected] ?? issue.expected}, not ${formatValue(issue.input)}`;
    case "invalid_value":
      return `must be ${issue.values.map(formatValue).join(" or ")}, not ${formatValue(issue.input)}`;
    case "too_small":
      return boundText("at least", issue.origin, Number(issue.minimum), issue.input);
    case "too_big":
      return boundText("at most", issue.origin, Number(issue.maximum), issue.input);
    case "invalid_format":
      return `${issue.message}, not ${formatValue(issue.input)}`;
    case "invalid_key":
      return issue.issues.map((inner) => inner.message).join("; ");
    default:
      return issue.message;
  }
}

function boundText(relation: string, origin: string, bound: number, input: unknown): string {
  if (origin === "string")
    return `must have ${relation} ${bound} ${bound === 1 ? "character" : "characters"}`;
  if (Array.isArray(input))
    return `must have ${relation} ${bound} ${bound === 1 ? "item" : "items"}, but has ${input.length}`;
  return `must be ${relation} ${bound}, not ${formatValue(input)}`;
}

/** Formats a configuration value for an error message, in at most 80 characters. */
function formatValue(value: unknown): string {
  if (value === null) return "an empty value";
  if (value === undefined) return "missing";
  if (Array.isArray(value)) return "a list";
  if (typeof value === "object") return "a mapping";
  const text = typeof value === "number" ? String(value) : JSON.stringify(value);
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}
