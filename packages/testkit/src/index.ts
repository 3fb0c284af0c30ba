export { Abusers } from "./abusers.ts";
export { corruptBlock } from "./corrupt-block.ts";
export { CHECKOUT_LAUNCHER, installedPackage, type InstalledPackage } from "./launchers.ts";
export { LocalCluster, type ControlReply, type LocalClusterOptions, type Verb } from "./local-cluster.ts";
export { claimPorts, type PortBlock } from "./ports.ts";
export { commandLineOf, killNow, processesOf } from "./processes.ts";
export { RedisServer, redisServerVersion } from "./redis-server.ts";
export { IS_NIGHTLY } from "./sets.ts";
export { HANG_MS, eventually, orHang, pause, until, untilTrue } from "./waiting.ts";
