/** Collects what `kvorum check` finds, and derives the settings, the result and the exit code. */
import { CEILINGS, type CompatibilityFinding, type SizeLimit } from "@kvorum/server/compatibility";
import { wrapped } from "../output/wrap.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { type Terminal, printJson } from "../shell/terminal.ts";

const EXAMPLES_MAX = 3;

const HEADINGS = {
  problem: "Not supported by kvorum",
  setting: "Requires configuration",
  warning: "Works, but needs review",
};
const CONCLUSIONS = {
  compatible: {
    code: EXIT.yes,
    text: "No incompatibilities were found. Code that did not run during the check was not examined.",
  },
  incompatible: { code: EXIT.no, text: "The application is not compatible without changes." },
  incomplete: {
    code: EXIT.incomplete,
    text: "The check is incomplete, so compatibility could not be determined.",
  },
};

interface Entry extends Pick<CompatibilityFinding, "level" | "text"> {
  count: number;
  readonly examples: string[];
}

export class CompatibilityReport {
  keys = 0;
  commands = 0;
  watchedMs = 0;
  /** The numbers of the databases that are in use. */
  readonly databases = new Set<number>();
  /** The reasons why the check is incomplete, each with its remedy. */
  readonly gaps = new Set<string>();
  readonly #entries = new Map<string, Entry>();
  readonly #batches = new Set<number>();
  readonly #limits = new Map<SizeLimit, number>();
  /** Top-level lines for kvorum.yaml. */
  readonly #switches = new Set<string>();

  /** `example` names a key, a script, a client or a server. */
  add({ level, text, needs }: CompatibilityFinding, example: string, database = 0, count = 1): void {
    const entry = this.#entries.get(text) ?? { level, text, count: 0, examples: [] };
    this.#entries.set(text, entry);
    entry.count += count;
    if (entry.examples.length < EXAMPLES_MAX && !entry.examples.includes(example))
      entry.examples.push(example);
    if (needs === "batch") this.#batches.add(database);
    else if (needs === "allowFlush") this.#switches.add("allowFlush: true");
    else if (needs !== undefined) {
      // Leave room for the largest value to double.
      const bytes = Math.min(2 ** Math.ceil(Math.log2(2 * needs.bytes)), CEILINGS[needs.limit]);
      this.#limits.set(needs.limit, Math.max(bytes, this.#limits.get(needs.limit) ?? 0));
    }
  }

  print(terminal: Terminal, isJson: boolean): ExitCode {
    const { keys, commands, watchedMs } = this;
    const findings = [...this.#entries.values()].toSorted((one, other) => other.count - one.count);
    const gaps = [...this.gaps];
    const settings = this.#settings();
    const isComplete = gaps.length === 0;
    const hasProblem = findings.some(({ level }) => level === "problem");
    const result = hasProblem ? "incompatible" : isComplete ? "compatible" : "incomplete";
    const parts = [
      `Examined ${keys} keys, and ${commands} commands in ${Math.round(watchedMs / 1_000)} s.`,
      ...Object.entries(HEADINGS).flatMap(([level, heading]) =>
        section(heading, findings.filter((each) => each.level === level).flatMap(linesOf)),
      ),
      ...section("Add to kvorum.yaml on every member", settings.configuration),
      ...section("Run before the import", settings.commands),
      ...section(
        "Not checked",
        gaps.flatMap((gap) => wrapped("- ", gap).split("\n")),
      ),
      CONCLUSIONS[result].text,
    ];
    if (isJson)
      printJson(terminal, { result, isComplete, keys, commands, watchedMs, findings, settings, gaps });
    else terminal.out(`${parts.join("\n\n")}\n`);
    return CONCLUSIONS[result].code;
  }

  #settings(): { configuration: string[]; commands: string[] } {
    const limits = [...this.#limits].map(([limit, bytes]) => `  ${limit}: ${bytes}`);
    const commands = [...this.databases]
      .toSorted((one, other) => one - other)
      .flatMap((number) => {
        const name = number === 0 ? "default" : `db${number}`;
        return [
          ...(number === 0 ? [] : [`kvorum namespace create ${name} --database ${number}`]),
          ...(this.#batches.has(number) ? [`kvorum namespace set ${name} --multi-key batch`] : []),
        ];
      });
    return {
      configuration: [...this.#switches, ...(limits.length === 0 ? [] : ["limits:", ...limits])],
      commands,
    };
  }
}

function linesOf({ text, count, examples }: Entry): string[] {
  const lines = wrapped("- ", count === 1 ? text : `${text} (${count} times)`).split("\n");
  return [...lines, ...examples.map((example) => `    ${example}`)];
}

function section(heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [[`${heading}:`, ...lines].join("\n  ")];
}
