/** Spreads the history of forgetting (`ForgetClocks`), by which members recognise an outdated copy of a data directory. */
import type { OutcomeCode } from "../base/outcome.ts";
import { defineCall } from "../calls/call.ts";
import type { Calls } from "../calls/calls.ts";
import { fields } from "../calls/codec.ts";
import type { MemberId } from "../model/member.ts";
import { ForgetClocks } from "./forget-clocks.ts";
import type { ForgetServer } from "./forget-server.ts";

/** Asks a member what its directory knows about forgetting. A member answers also while it recovers. */
export const forgetHistory = defineCall({
  number: 9,
  name: "ForgetHistory",
  request: fields({}),
  reply: ForgetClocks.codec,
  serve({ forgetServer }: { readonly forgetServer: ForgetServer }, _request, caller) {
    if (forgetServer.isLoaded) caller.reply(forgetServer.clocks);
    else caller.refuse("LOADING");
  },
});

/**
 * A member that takes over a peer's data adopts the peer's history first. Otherwise no member would recognise an outdated copy
 * once those that were there at the time have left. `ended` gets `OK` when the history is on disk.
 */
export function copyForgetHistory(
  calls: Calls,
  server: ForgetServer,
  peer: MemberId,
  ended: (code: OutcomeCode) => void,
): void {
  calls.call(peer, forgetHistory, {}, ({ code, reply: clocks }) => {
    if (clocks === null) ended(code);
    else if (!server.isLoaded) ended("LOADING");
    else {
      server.clocks.learn(clocks);
      server.save(() => ended("OK"));
    }
  });
}
