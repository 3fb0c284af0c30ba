/** Buttons that break a local cluster. They talk to `kvorum dev`, not to a member, so they work while no member does. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Problem, ask, usePolled } from "./api.ts";
import { Status } from "./parts.tsx";
import { countText } from "./text.ts";

interface DevState {
  readonly members: readonly { readonly name: string; readonly state: string }[];
  readonly cuts: readonly unknown[];
  readonly isolated: readonly string[];
  readonly load: {
    readonly requests: number;
    readonly repeated: number;
    readonly waiting: number;
    readonly failed: number;
    readonly lastError: string;
  } | null;
}

const POLL_MS = 400;
/** Adding a member waits until it has started and joined. */
const ACTION_MS = 120_000;
/** The answer to an action is shown only this long, because the command line may undo the action. */
const SAID_MS = 5_000;

export function DevControls(): JSX.Element | null {
  const { data, problem } = usePolled<DevState>("dev/state", () => POLL_MS);
  const [chosen, choose] = useState("");
  const [said, say] = useState("");
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => say(""), SAID_MS);
    return () => clearTimeout(timer);
  }, [said]);
  const member = data?.members.find(({ name }) => name === chosen) ?? data?.members.at(-1);
  if (data === null || member === undefined) return null;
  const act = async (verb: string): Promise<void> => {
    choose(member.name);
    setBusy(true);
    const isOfOne = verb !== "add" && verb !== "heal";
    const answer = await ask<{ text: string }>("dev/action", ACTION_MS, {
      verb,
      ...(isOfOne && { member: member.name }),
    });
    say(answer instanceof Problem ? answer.message : answer.text);
    setBusy(false);
  };
  // `aria-disabled`, because a button that becomes `disabled` loses the keyboard's focus.
  const button = (verb: string, label: string, isPossible = true): JSX.Element => (
    <button aria-disabled={isBusy || !isPossible} onClick={() => void (!isBusy && isPossible && act(verb))}>
      {label}
    </button>
  );
  const isGone = ["stopped", "killed", "died"].includes(member.state);
  const { load, isolated } = data;
  return (
    <aside class="dev" aria-label="Break this local cluster">
      <div class="dev-row">
        <label>
          <b>Try to break it</b>
          <select value={member.name} onChange={(event) => choose(event.currentTarget.value)}>
            {data.members.map(({ name, state }) => (
              <option value={name}>
                {name} ({state === "up" && isolated.includes(name) ? "cut off" : state})
              </option>
            ))}
          </select>
        </label>
        {isGone ? button("start", "Start") : button("kill", "Kill")}
        {member.state === "paused"
          ? button("resume", "Resume")
          : button("pause", "Pause", member.state === "up")}
        {data.cuts.length > 0 ? button("heal", "Heal links") : button("isolate", "Cut off")}
        {button("add", "Add a member")}
        <span class="said quiet" role="status" title={said}>
          {problem === null ? said : "kvorum dev does not answer"}
        </span>
        {load === null ? (
          <span class="quiet">
            For a load, start with <code>--demo</code>
          </span>
        ) : (
          <span class="load" title={load.lastError}>
            <Status tone={load.failed + load.waiting === 0 ? "well" : "tight"}>
              <b>{countText(load.failed)} failed</b> of {countText(load.requests)} requests
              {load.repeated > 0 && `, ${countText(load.repeated)} repeated`}
              {load.waiting > 0 && `, ${countText(load.waiting)} waiting`}
            </Status>
          </span>
        )}
      </div>
    </aside>
  );
}
