import { type Changes, type Task, TaskError, wait } from "@kvorum/core";

function* loading(): Task<never> {
  yield* wait<void>((resume) => resume());
  throw new TaskError("LOADING", "");
}

/** A fake member has no journal, so it rejects these requests like a member that is still starting. */
export const NO_CHANGES: Changes = {
  clusterId: () => 1,
  journal: loading,
  export: loading,
  lag: loading,
  feeds: { create: loading, drop: loading, dropOrphans: loading, read: loading, acknowledge: loading },
  note: loading,
  replaceNote: loading,
};
