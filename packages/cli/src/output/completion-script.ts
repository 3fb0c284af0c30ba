/** Generates a shell completion script from the program's own command definitions. */
import type { Command, Option } from "commander";

export const SHELLS = ["bash", "zsh"] as const;
export type Shell = (typeof SHELLS)[number];

/** Arguments with this name are completed with the members of the local cluster. */
const MEMBER = "member";

/** Shell command that lists the members in `dev.json`. Matches only `member-N`, because `compgen` expands the words it is given. */
const MEMBERS_THAT_RUN = `sed -n 's/^ *"name": "\\(member-[0-9]*\\)",$/\\1/p' .kvorum/dev.json 2>/dev/null`;

/** Preamble for each shell. The script is written for bash, and zsh runs it through `bashcompinit`. */
const FIRST: Readonly<Record<Shell, readonly string[]>> = {
  bash: [],
  zsh: [
    "(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }",
    "autoload -Uz bashcompinit && bashcompinit",
  ],
};

export function completionScript(program: Command, shell: Shell): string {
  const name = program.name();
  const places = placesFrom(program, name);
  const lines = [
    `# Completion of ${name} for ${shell}, made by: ${name} completion ${shell}`,
    ...FIRST[shell],
    `_${name}() {`,
    `  local IFS=$' \\t\\n' at=${name} i words options`,
    '  local word="${COMP_WORDS[COMP_CWORD]}" before="${COMP_WORDS[COMP_CWORD-1]}"',
    "  COMPREPLY=()",
    "  for ((i = 1; i < COMP_CWORD; i++)); do",
    '    case "$at ${COMP_WORDS[i]}" in',
    ...places.flatMap(stepsTo),
    "    esac",
    "  done",
    '  case "$at $before" in',
    ...valueCases(places),
    "  esac",
    '  case "$at" in',
    ...places.map(wordsAt),
    "  esac",
    `  [[ $words == ${MEMBER} ]] && words=$(${MEMBERS_THAT_RUN})`,
    "  [[ -z $words || $word == -* ]] && words=$options",
    '  COMPREPLY=($(compgen -W "$words" -- "$word"))',
    "}",
    `complete -F _${name} ${name}`,
  ];
  return `${lines.join("\n")}\n`;
}

interface Place {
  /** The words that lead to the command, such as `kvorum dev kill`. */
  readonly path: string;
  readonly command: Command;
}

function placesFrom(command: Command, path: string): Place[] {
  const below = command.createHelp().visibleCommands(command);
  return [{ path, command }, ...below.flatMap((each) => placesFrom(each, `${path} ${each.name()}`))];
}

/** The `case` branch that descends from the parent command to this one, by name or alias. */
function stepsTo({ path, command }: Place): string[] {
  if (command.parent === null) return [];
  const above = path.slice(0, path.lastIndexOf(" "));
  const typed = [command.name(), ...command.aliases()].map((word) => `"${above} ${word}"`);
  return [`      ${typed.join(" | ")}) at="${path}" ;;`];
}

/** The `case` branches that complete option values. Options with the same completions share a branch. */
function valueCases(places: readonly Place[]): string[] {
  const flags = new Map<string, string[]>();
  for (const { path, command } of places) {
    for (const option of command.options.filter(({ required, optional }) => required || optional)) {
      const offer = offerOf(option);
      flags.set(offer, [...(flags.get(offer) ?? []), `"${path} ${option.long ?? option.short ?? ""}"`]);
    }
  }
  return [...flags].map(([offer, typed]) => `    ${typed.join(" | ")}) ${offer}return ;;`);
}

function offerOf({ argChoices, flags }: Option): string {
  if (argChoices !== undefined) return `COMPREPLY=($(compgen -W "${argChoices.join(" ")}" -- "$word")); `;
  const kind = /<(file|dir)>$/.exec(flags)?.[1];
  if (kind === undefined) return "";
  const files = `IFS=$'\\n'; COMPREPLY=($(compgen -${kind === "dir" ? "d" : "f"} -- "$word"))`;
  return `${files}; compopt -o filenames 2>/dev/null; `;
}

function wordsAt({ path, command }: Place): string {
  const help = command.createHelp();
  const options = help.visibleOptions(command).map(({ long, short }) => long ?? short ?? "");
  const [argument] = command.registeredArguments;
  const names = help.visibleCommands(command).map((each) => each.name());
  const words = argument?.name() === MEMBER ? [MEMBER] : [...names, ...(argument?.argChoices ?? [])];
  return `    "${path}") words="${words.join(" ")}" options="${options.join(" ")}" ;;`;
}
