/** Detects whether redis-py is installed. Uses the system's Python, because CI installs Debian's redis-py package. */
import { spawnSync } from "node:child_process";

export const PYTHON = "/usr/bin/python3";
export const hasRedisPy = spawnSync(PYTHON, ["-c", "import redis"]).status === 0;
