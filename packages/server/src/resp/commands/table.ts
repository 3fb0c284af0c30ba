/** The table of all supported commands. Any other command is refused by `session/dispatch.ts`. */
import { CommandTable } from "../protocol/command-table.ts";
import { ACL_COMMAND } from "./server/acl.ts";
import { ADMIN_COMMAND } from "./admin/admin.ts";
import { BACKUP_COMMANDS } from "./admin/backup.ts";
import { CLIENT_COMMAND } from "./server/client.ts";
import { CLUSTER_COMMAND } from "./server/cluster.ts";
import { COMMAND_COMMAND } from "./server/command.ts";
import { CONFIG_COMMAND } from "./server/config.ts";
import { CONFLICTS_COMMAND } from "./kv/conflicts.ts";
import { CONNECTION_COMMANDS } from "./server/connection.ts";
import { FEED_COMMAND } from "./kv/feed.ts";
import { HOTKEYS_COMMAND } from "./kv/hotkeys.ts";
import { INFO_COMMAND } from "./server/info.ts";
import { KV_COMMANDS } from "./kv/kv.ts";
import { KV_CHANGE_COMMANDS } from "./kv/kv-changes.ts";
import { KV_SESSION_COMMANDS } from "./kv/kv-session.ts";
import { MEMORY_COMMAND } from "./server/memory.ts";
import { RENAME_COMMANDS } from "./data/rename.ts";
import { DATA_COMMANDS } from "./data/routes.ts";
import { SCRIPT_COMMANDS } from "./scripts/scripts.ts";
import { SCAN_COMMANDS } from "./data/scan.ts";
import { SET_MOVE_COMMANDS } from "./data/set-moves.ts";
import { SERVER_COMMANDS } from "./server/server.ts";
import { LATENCY_COMMAND, SLOWLOG_COMMAND } from "./server/slowlog.ts";
import { TRANSACTION_COMMANDS } from "./server/transactions.ts";

export const COMMANDS = new CommandTable([
  ...CONNECTION_COMMANDS,
  ...DATA_COMMANDS,
  ...KV_COMMANDS,
  ...KV_CHANGE_COMMANDS,
  ...KV_SESSION_COMMANDS,
  ...RENAME_COMMANDS,
  ...SET_MOVE_COMMANDS,
  ...SCAN_COMMANDS,
  ...SCRIPT_COMMANDS,
  ...SERVER_COMMANDS,
  ...TRANSACTION_COMMANDS,
  ...BACKUP_COMMANDS,
  ACL_COMMAND,
  ADMIN_COMMAND,
  CLIENT_COMMAND,
  CLUSTER_COMMAND,
  COMMAND_COMMAND,
  CONFIG_COMMAND,
  CONFLICTS_COMMAND,
  FEED_COMMAND,
  HOTKEYS_COMMAND,
  INFO_COMMAND,
  LATENCY_COMMAND,
  MEMORY_COMMAND,
  SLOWLOG_COMMAND,
]);
