/** Text that a shell would interpret: in the commands that kvorum prints, and in the paths that it gets. */

/** Returns `text` as one word of a POSIX shell, in quotes if it needs them. */
export function shellWord(text: string): string {
  return /^[\w@%+:,./-][\w@%+:,./=-]*$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/**
 * Whether a path expects the expansion of a shell, as `~/data` and `$HOME/data` do. Such a path is refused,
 * because a member and the commands that read its configuration run as different users.
 */
export function isForShell(path: string): boolean {
  return /^[~$]/.test(path);
}

export const NOT_EXPANDED =
  "begins with ~ or $, which kvorum does not expand; write the full path, or put ./ before it if a folder has that name";
