/** `kvorum completion bash|zsh`: prints a tab-completion script for the shell. */
import { Argument, type Command } from "commander";
import { completionScript, SHELLS, type Shell } from "../output/completion-script.ts";
import type { Terminal } from "../shell/terminal.ts";

const afterHelp = `
For this shell, or in ~/.bashrc or ~/.zshrc for all:
  source <(kvorum completion bash)

It completes kvorum, not npx kvorum; where kvorum is not installed:
  PATH="$PWD/node_modules/.bin:$PATH"`;

export function addCompletion(program: Command, terminal: Terminal): void {
  program
    .command("completion")
    .summary("complete commands and options with the tab key")
    .description("print a script that lets a shell complete commands, options and members")
    .addArgument(new Argument("<shell>", "whose").choices(SHELLS))
    .addHelpText("after", afterHelp)
    .action((shell: Shell) => terminal.out(completionScript(program, shell)));
}
