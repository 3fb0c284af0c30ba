/** True in the nightly set, where tests of the gate may use larger sizes and more variants. */
export const IS_NIGHTLY = process.env["KVORUM_TEST_SET"] === "nightly";
