/** The table of all supported commands. Any other command is refused by `session/dispatch.ts`. */
import { CommandTable } from "../protocol/command-table.ts";
import { ACL_COMMAND } from "../commands/server/acl.ts";
import { ADMIN_COMMAND } from "../admin/admin.ts";
import { BACKUP_COMMANDS } from "../admin/backup.ts";
import { CLIENT_COMMAND } from "../commands/server/client.ts";
import { CLUSTER_COMMAND, NODES_COMMAND } from "../commands/server/cluster.ts";
import { COMMAND_COMMAND } from "../commands/server/command.ts";
import { CONFIG_COMMAND } from "../commands/server/config.ts";
import { CONFLICTS_COMMAND } from "../commands/kv/conflicts.ts";
import { CONNECTION_COMMANDS } from "../commands/server/connection.ts";
import { FEED_COMMAND } from "../admin/feed.ts";
import { HOTKEYS_COMMAND } from "../commands/kv/hotkeys.ts";
import { INFO_COMMAND } from "../commands/server/info.ts";
import { KV_COMMANDS } from "../commands/kv/kv.ts";
import { KV_CHANGE_COMMANDS } from "../commands/kv/kv-changes.ts";
import { KV_SESSION_COMMANDS } from "../commands/kv/kv-session.ts";
import { MEMORY_COMMAND } from "../commands/server/memory.ts";
import { RENAME_COMMANDS } from "../commands/data/rename.ts";
import { DATA_COMMANDS } from "../commands/data/routes.ts";
import { SCRIPT_COMMANDS } from "../commands/scripts/scripts.ts";
import { SCAN_COMMANDS } from "../commands/data/scan.ts";
import { SET_MOVE_COMMANDS } from "../commands/data/set-moves.ts";
import { SERVER_COMMANDS } from "../commands/server/server.ts";
import { LATENCY_COMMAND, SLOWLOG_COMMAND } from "../commands/server/slowlog.ts";
import { TRANSACTION_COMMANDS } from "../commands/server/transactions.ts";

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
  NODES_COMMAND,
  SLOWLOG_COMMAND,
]);
