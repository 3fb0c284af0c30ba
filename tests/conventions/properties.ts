import fc from "fast-check";

// Runs before every test file. Only the nightly set tries new cases, so that other verdicts depend on the
// code alone. To replay a failing property, pass the seed and path that it prints to `fc.assert`.
const seed = process.env["KVORUM_TEST_SET"] === "nightly" ? {} : { seed: 1 };
fc.configureGlobal({ numRuns: Number(process.env["KVORUM_PROPERTY_RUNS"]), ...seed });
