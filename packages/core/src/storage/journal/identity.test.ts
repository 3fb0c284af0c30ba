import { describe, expect, it } from "vitest";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { PROTOCOL_STORED } from "../../model/protocol.ts";
import { encodeIdentity, readIdentity } from "./identity.ts";
import {
  EMPTY_DISK,
  flipBit,
  type DiskImage,
  StorageProcess,
} from "../../fixtures/storage/journal-crash.fixture.ts";
import { KEEP_EVERYTHING, KEEP_NOTHING } from "../../fixtures/simulator/memory-files.ts";

const options = { segmentBytesMax: 4096 };
const own = { format: 19, cluster: "lab", member: 1, createdBy: "kvorum 0.1.0" };

describe("the identity file", () => {
  it("is plain text and round-trips", () => {
    const bytes = encodeIdentity(own);
    expect(latin1Decode(bytes)).toBe(
      "kvorum storage\nformat 19\ncluster lab\nmember 1\ncreated-by kvorum 0.1.0\ncrc32c 446086f0\n",
    );
    expect(readIdentity(bytes)).toEqual({ kind: "identity", identity: own });
  });

  it("is corrupt when any bit differs or any byte is missing", () => {
    const bytes = encodeIdentity(own);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      expect(["corrupt", "newer"], `bit ${bit}`).toContain(readIdentity(flipBit(bytes, bit)).kind);
    }
    for (let end = 0; end < bytes.length; end++)
      expect(readIdentity(bytes.subarray(0, end)).kind).toBe("corrupt");
  });

  it("is recognized as a newer format regardless of its remaining content", () => {
    expect(readIdentity(latin1Encode("kvorum storage\nformat 912\nanything"))).toEqual({
      kind: "newer",
      format: 912,
    });
  });
});

function openWith(identity: Uint8Array | null): StorageProcess {
  const image: DiskImage = {
    ...EMPTY_DISK,
    files: new Map(identity === null ? [] : [["identity", identity]]),
  };
  return new StorageProcess(image, options).open();
}

describe("a directory", () => {
  it("that is empty gets a durable identity file before any other write", () => {
    const instance = openWith(null);
    const identity = readIdentity(instance.files.remains(KEEP_NOTHING).get("identity") ?? new Uint8Array(0));
    expect(identity).toEqual({
      kind: "identity",
      identity: { ...own, format: PROTOCOL_STORED, createdBy: "lab" },
    });
    expect([...instance.files.remains(KEEP_EVERYTHING).keys()]).not.toContain("identity.tmp");
  });

  it("of an older release is opened, and is durably marked so that this release's writes are not misread", () => {
    const { storage, files } = openWith(encodeIdentity(own));
    expect(storage).not.toBeNull();
    const marked = encodeIdentity({ ...own, format: PROTOCOL_STORED });
    expect(files.remains(KEEP_NOTHING).get("identity")).toEqual(marked);
  });

  it.each([
    [encodeIdentity({ ...own, member: 2 }), "OTHER_MEMBER", "data belongs to member 2 of the cluster 'lab'"],
    [encodeIdentity({ ...own, cluster: "prod" }), "OTHER_CLUSTER", "member 1 of the cluster 'prod'"],
    [latin1Encode("kvorum storage\nformat 900\n"), "NEWER_FORMAT", "start the newer release"],
    [
      encodeIdentity({ ...own, format: 2 }),
      "OLDER_FORMAT",
      "data was written by kvorum 1.0.0-rc.1 or earlier",
    ],
    [latin1Encode("gibberish"), "IDENTITY_CORRUPT", "data/identity is corrupt; restore it"],
  ] as const)("that this member cannot use is rejected and left unchanged: %#", (identity, code, words) => {
    const instance = openWith(identity);
    expect(instance.refusal?.code).toBe(code);
    expect(instance.refusal?.text).toContain(words);
    expect(instance.files.remains(KEEP_EVERYTHING)).toEqual(new Map([["identity", identity]]));
  });
});
