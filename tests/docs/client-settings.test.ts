/**
 * Checks that the manual names the clients that `tests/processes/clients/sick-member.nightly.test.ts` runs,
 * in the versions that it runs.
 */
import { expect, test } from "vitest";
import { read } from "../conventions/sources.ts";
import {
  CLIENT_LIBRARIES,
  type ClientLibrary,
  GUIDE,
  driverSource,
} from "../processes/clients/client-drivers.fixture.ts";

/** For each library, the file that pins its version, and the text that precedes the version. */
const PINS: Readonly<Record<ClientLibrary, readonly [file: string, before: string]>> = {
  ioredis: ["package.json", '"ioredis": "'],
  "node-redis": ["package.json", '"redis": "'],
  "redis-py": ["requirements.txt", "^redis=="],
  "go-redis": ["go.mod", "/go-redis/v9 v"],
  Jedis: ["pom.xml", "jedis</artifactId>\\s*<version>"],
  Lettuce: ["pom.xml", "lettuce-core</artifactId>\\s*<version>"],
};

test.each(CLIENT_LIBRARIES)(
  "the manual has settings and measurements for the pinned version of %s",
  (library) => {
    const [file, before] = PINS[library];
    const version = new RegExp(`${before}(\\d+\\.\\d+)`, "m").exec(
      read(`tests/processes/clients/libraries/${file}`),
    )?.[1];
    expect(read(GUIDE)).toContain(`\n### ${library} ${version}\n`);
    expect(driverSource(library)).toMatch(/db-1[^]*"db[":]/);
    expect(read("docs/concepts/performance.md")).toMatch(new RegExp(`^\\| ${library} `, "m"));
  },
);
