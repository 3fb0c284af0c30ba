/** The error message for a data directory, `kvorum dev` directory or archive in format 1, which only 1.0.0-beta.1 wrote. */
export function olderFormatText(
  path: string,
  firstStep: "start the cluster" | "restore the archive",
): string {
  return `${path} was written by kvorum 1.0.0-beta.1 in a format that this release cannot read, and was not modified; to migrate, ${firstStep} and run 'kvorum export' with 1.0.0-beta.1, then run 'kvorum import' on a new cluster`;
}
