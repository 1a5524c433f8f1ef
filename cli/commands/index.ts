/** The table of all commands, in the order of the help pages. Loading it must stay cheap: most commands load it. */
import type { Input } from "../parser/command.ts";
import { authCommands } from "./auth/commands.ts";
import { backupCommands } from "./backup/commands.ts";
import { benchCommands } from "./bench/commands.ts";
import { certCommands } from "./cert/commands.ts";
import { clusterCommands } from "./cluster/commands.ts";
import { completionCommands } from "./completion/commands.ts";
import { configCommands } from "./config/commands.ts";
import { contextCommands } from "./context/commands.ts";
import { demoCommands } from "./demo/commands.ts";
import { doctorCommands } from "./doctor/commands.ts";
import { etcdCommands } from "./etcd/commands.ts";
import { kvCommands } from "./kv/commands.ts";
import { kvFileCommands } from "./kv/file_commands.ts";
import { watchCommand } from "./kv/watch_command.ts";
import { labCommands } from "./lab/commands.ts";
import { leaseCommands } from "./lease/commands.ts";
import { leaderCommands } from "./leader/commands.ts";
import { lockCommands } from "./lock/commands.ts";
import { logCommands } from "./log/commands.ts";
import { manCommands } from "./man/commands.ts";
import { nodeCommands } from "./node/commands.ts";
import { probeCommands } from "./probe/commands.ts";
import { roleCommands } from "./role/commands.ts";
import { runCommands } from "./run/commands.ts";
import { shellCommands } from "./shell/commands.ts";
import { simCommands } from "./sim/commands.ts";
import { spaceCommands } from "./space/commands.ts";
import { tokenCommands } from "./token/commands.ts";
import { uiCommands } from "./ui/commands.ts";
import { userCommands } from "./user/commands.ts";
import { version } from "./version.ts";
import { waitCommands } from "./wait/commands.ts";

export const commands = [
  ...kvCommands,
  watchCommand,
  ...kvFileCommands,
  ...leaseCommands,
  ...lockCommands,
  ...runCommands,
  ...shellCommands,
  ...contextCommands,
  ...leaderCommands,
  ...clusterCommands,
  ...spaceCommands,
  ...doctorCommands,
  ...waitCommands,
  ...nodeCommands,
  ...etcdCommands,
  ...tokenCommands,
  ...authCommands,
  ...userCommands,
  ...roleCommands,
  ...backupCommands,
  ...logCommands,
  ...configCommands,
  ...certCommands,
  ...demoCommands,
  ...uiCommands,
  ...labCommands,
  ...benchCommands,
  ...probeCommands,
  ...simCommands,
  ...completionCommands,
  ...manCommands,
  version,
] as const;

type CommandsByName = { readonly [C in (typeof commands)[number] as NameOf<C["path"]>]: C };
type NameOf<Path> = Path extends readonly [infer Group extends string, infer Subcommand extends string]
  ? `${Group} ${Subcommand}`
  : Path extends readonly [infer Name extends string]
    ? Name
    : never;

/** The words of a command after `proa`, such as `kv put`. */
export type CommandName = keyof CommandsByName;

/** The parsed arguments and options of a command. Durations are in milliseconds, and sizes in bytes. */
export type RequestOf<Name extends CommandName> = Omit<InputOf<Name>["args"], keyof InputOf<Name>["options"]> &
  InputOf<Name>["options"];
type InputOf<Name extends CommandName> = Input<CommandsByName[Name]["args"], CommandsByName[Name]["options"]>;
