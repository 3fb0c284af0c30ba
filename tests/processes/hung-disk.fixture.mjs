// Preloaded into test members to simulate a hung disk. No `fdatasync` completes while the file `hang` in
// KVORUM_HANG_DIR contains this process's pid. The event loop keeps running.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

const flag = join(process.env["KVORUM_HANG_DIR"] ?? "", "hang");
const { fdatasync } = fs;

function hangs() {
  try {
    return fs.readFileSync(flag, "utf8") === String(process.pid);
  } catch {
    return false;
  }
}

/** @param {number} file @param {import("node:fs").NoParamCallback} callback */
function held(file, callback) {
  if (hangs()) setTimeout(() => held(file, callback), 20);
  else fdatasync(file, callback);
}

Object.assign(fs, { fdatasync: held });
syncBuiltinESMExports();
