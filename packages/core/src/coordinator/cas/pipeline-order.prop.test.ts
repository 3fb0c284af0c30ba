import fc from "fast-check";
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { BLANK_CONDITIONAL, type ConditionalRequest } from "../request/conditional.ts";
import { type PendingConditionals, PipelinePlace } from "./pipeline-order.ts";

interface Write {
  readonly client: number;
  readonly request: ConditionalRequest;
  readonly place: PipelinePlace;
  isSent: boolean;
}

const step = fc.tuple(fc.constantFrom("arrive", "arrive", "prepare", "prepare", "end"), fc.nat(20));

test("a write is sent after the earlier ones of its client, names the last of them, and is never left waiting", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const pending: PendingConditionals = {
        key: EMPTY_BYTES,
        hash: 0,
        open: [],
        ids: [],
        hasLeftRegion: false,
      };
      /** The model: the unanswered writes, in the order of their arrival. */
      const open: Write[] = [];
      const before = (write: Write): Write[] =>
        open.slice(0, open.indexOf(write)).filter(({ client }) => client === write.client);
      let lastId = 0;
      const arrive = (client: number): void => {
        const follows = open.findLast((other) => other.client === client)?.request ?? null;
        const request = { ...BLANK_CONDITIONAL, key: EMPTY_BYTES, namespace: 1, timeoutMs: 1, follows };
        const send = (): void => {
          expect([write.isSent, before(write).at(-1)?.isSent ?? true]).toEqual([false, true]);
          write.isSent = true;
        };
        const place: PipelinePlace = new PipelinePlace(
          { request, send, wake: () => place.proceed() },
          pending,
        );
        const write: Write = { client, request, place, isSent: false };
        open.push(write);
      };
      for (const [what, n] of steps) {
        const write = open[n % open.length];
        if (what === "arrive") arrive(n % 2);
        else if (what === "end" && write !== undefined) open.splice(open.indexOf(write), 1)[0]?.place.leave();
        else if (write?.place.id === 0) {
          write.place.setId(++lastId);
          write.place.proceed();
        }
        const ids = open.flatMap(({ place }) => (place.id === 0 ? [] : place.id));
        for (const each of open) {
          const previous = before(each).at(-1);
          expect([each.place.after, each.place.floor]).toEqual([
            previous?.place.id ?? 0,
            ids.length === 0 ? 0 : Math.min(...ids),
          ]);
          expect(each.isSent).toBe(each.place.id !== 0 && (previous?.isSent ?? true));
        }
      }
    }),
  );
});
