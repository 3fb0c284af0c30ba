/** Archives for the tests of other packages. */
export { archiveOf, written } from "./fixtures/archive.fixture.ts";
export { HugeArchive } from "./fixtures/huge-archive.fixture.ts";
