import { describe, expect, test } from "vitest";
import { PAGE_BYTES, ReplyWriter, type Parked, type Protocol } from "./reply-writer.ts";

function written(writer: ReplyWriter): string {
  return Buffer.from(writer.bytes.subarray(writer.from, writer.end)).toString("latin1");
}

function encode(protocol: Protocol, write: (out: ReplyWriter) => void): string {
  const writer = new ReplyWriter();
  write(writer.begin(protocol));
  writer.finish();
  return written(writer);
}

type Write = (out: ReplyWriter) => void;

test.each<[string, Write]>([
  ["+OK\r\n", (out) => out.ok()],
  ["+PONG\r\n", (out) => out.simple("PONG")],
  ["-ERR a  b\r\n", (out) => out.error("ERR a\r\nb")],
  ["$3\r\na\0\xff\r\n", (out) => out.bulk(Uint8Array.of(0x61, 0, 0xff))],
  ["$0\r\n\r\n", (out) => out.bulk(new Uint8Array(0))],
  [`$100\r\n${"x".repeat(100)}\r\n`, (out) => out.bulk(Buffer.from("x".repeat(100)))],
  ["$3\r\nabc\r\n", (out) => out.text("abc")],
  ["$3\r\na\xc3\xa9\r\n", (out) => out.text("a\u00e9")],
  [`$60\r\n${"x".repeat(60)}\r\n`, (out) => out.text("x".repeat(60))],
  ["*2\r\n", (out) => out.array(2)],
])("%j is the same in both protocols", (reply, write) => {
  expect([encode(2, write), encode(3, write)]).toEqual([reply, reply]);
});

test.each([0, -12, 9, 10, 99, 100, 1000, Number.MAX_SAFE_INTEGER])("encodes the integer %i", (value) => {
  for (const protocol of [2, 3] as const)
    expect(encode(protocol, (out) => out.integer(value))).toBe(`:${value}\r\n`);
});

test.each<[string, string, Write]>([
  ["$-1\r\n", "_\r\n", (out) => out.null()],
  ["*4\r\n", "%2\r\n", (out) => out.map(2)],
  ["*2\r\n", "~2\r\n", (out) => out.set(2)],
  [":1\r\n", "#t\r\n", (out) => out.boolean(true)],
  [":0\r\n", "#f\r\n", (out) => out.boolean(false)],
  ["$2\r\nhi\r\n", "=6\r\ntxt:hi\r\n", (out) => out.verbatim("hi")],
])("%j in RESP2 is %j in RESP3", (resp2, resp3, write) => {
  expect([encode(2, write), encode(3, write)]).toEqual([resp2, resp3]);
});

describe("pages", () => {
  function parked(writer: ReplyWriter, text: string): Parked {
    const place: Parked = { page: null, from: 0, to: 0 };
    writer.begin(2).simple(text);
    writer.finish();
    writer.park(place);
    return place;
  }

  function textOf({ page, from, to }: Parked): string {
    return Buffer.from(page?.bytes.subarray(from, to) ?? []).toString("latin1");
  }

  test("a reply's space is reused after it has been copied", () => {
    const writer = new ReplyWriter();
    for (let i = 0; i < 3; i++) {
      writer.begin(2).integer(i);
      writer.finish();
      expect(writer.from).toBe(0);
      writer.discard();
    }
  });

  test("a parked reply is unchanged while other replies are written", () => {
    const writer = new ReplyWriter();
    const first = parked(writer, "first");
    writer.begin(2).bulk(Buffer.alloc(PAGE_BYTES - 200));
    writer.finish();
    writer.discard();
    const second = parked(writer, "second");
    expect([textOf(first), textOf(second)]).toEqual(["+first\r\n", "+second\r\n"]);
    writer.release(second);
    expect(textOf(first)).toBe("+first\r\n");
  });

  test("a reply that outgrows its page moves to a new page, and the old page is reused once it has no parked replies", () => {
    const writer = new ReplyWriter();
    const first = parked(writer, "first");
    const page = first.page;
    const value = Buffer.alloc(PAGE_BYTES - 70, 0x61);
    writer.begin(2).array(2);
    writer.bulk(value);
    writer.integer(7);
    writer.finish();
    expect(written(writer)).toBe(`*2\r\n$${value.length}\r\n${value.toString()}\r\n:7\r\n`);
    const large: Parked = { page: null, from: 0, to: 0 };
    writer.park(large);
    expect(textOf(first)).toBe("+first\r\n");
    writer.release(first);
    writer.begin(2).bulk(Buffer.alloc(PAGE_BYTES - 100));
    expect(writer.bytes === page?.bytes).toBe(true);
  });

  test("a reply larger than a page has a page of its own, which is never written again", () => {
    const writer = new ReplyWriter();
    writer.begin(3).bulk(Buffer.alloc(3 * PAGE_BYTES, 0x62));
    writer.finish();
    const own = writer.bytes;
    expect(own.length).toBeGreaterThan(3 * PAGE_BYTES);
    writer.discard();
    writer.begin(3).simple("next");
    writer.finish();
    expect(writer.bytes === own).toBe(false);
    expect(writer.bytes.length).toBe(PAGE_BYTES);
  });

  test("a reply of known size is written without being moved", () => {
    const writer = new ReplyWriter();
    writer.begin(2).array(40);
    writer.reserveBulks(40, 40 * PAGE_BYTES);
    const own = writer.bytes;
    expect(own.length).toBeLessThan(40 * PAGE_BYTES + 5_000);
    for (let i = 0; i < 40; i++) writer.bulk(Buffer.alloc(PAGE_BYTES));
    expect(writer.bytes === own).toBe(true);
    writer.finish();
  });

  test("two replies are never written concurrently", () => {
    const writer = new ReplyWriter();
    writer.begin(2);
    expect(() => writer.begin(2)).toThrow("one reply is written at a time");
  });
});
