/**
 * Makes a suggested write act on the cluster and the space of the command that prints it, or fail. The command may be
 * pasted into a shell with other variables and contexts. A suggested read only repeats the connection flags.
 */
import {
  commandsIn,
  coversAllSpaces,
  type Flag,
  hasFlag,
  isCommand,
  mapCommands,
  withFlags,
} from "../../src/lib/messages/connected_command.ts";
import { type Hint, hintText, nullIfFailed, type SuggestedCommand } from "../../src/lib/errors.ts";
import { requestOf } from "../../src/api/build_request.ts";
import { commands } from "../commands/index.ts";
import type { Context } from "../context.ts";
import { clusterFlag, connectionFlags } from "./connection_options.ts";
import { type Command, traitsOf } from "../parser/command.ts";
import { clientOf } from "./client.ts";

const identifyTimeoutMs = 1000;

/** Prints a note that suggests a command. */
export function noteCommand(note: Hint, context: Context): void {
  context.output.note(connectedText(note, context));
}

/** The text of `hint`, with the connection flags in each command. */
export function connectedText(hint: Hint, context: Context): string {
  return hintText(connectorOf(context)(hint));
}

/** Returns a function that adds the connection flags to hints. For a loop, because it reads the saved contexts only once. */
export function connectorOf(context: Context): (hint: Hint) => Hint {
  let connection: readonly Flag[] | undefined;
  return (hint) =>
    mapCommands(hint, (command) => {
      connection ??= connectionFlags(context);
      return withConnection(command, { connection, target: targetFlags(command, context) });
    });
}

/** The flags that override the cluster and the space of the shell. A read gets them only if the user has named the cluster. */
export function targetFlags(command: SuggestedCommand, context: Context): readonly Flag[] {
  if (!mayChange(command) && context.authentication.clusterId === undefined) return [];
  const { space, endpoints, context: name } = context.globals;
  const cluster = clusterFlag(context);
  const spaceFlag: Flag = ["--space", space ?? "default"];
  if (cluster !== null) return [spaceFlag, cluster];
  if (name !== undefined) return [["--context", name], spaceFlag];
  return endpoints === null ? [spaceFlag] : [["--endpoints", endpoints.join(",")], spaceFlag];
}

/** Asks for the id of the cluster if `hint` needs it, and the command has failed before its first request. */
export async function identifyClusterFor(hint: Hint, context: Context): Promise<void> {
  if (!mayChange(hint) || clusterFlag(context) !== null) return;
  const client = clientOf(context, { deadline: performance.now() + identifyTimeoutMs });
  // The choice of the client records the cluster that responds.
  await client.read({ ...requestOf("GET /livez", {}), operationName: "identify the cluster" }).catch(nullIfFailed);
}

function mayChange(hint: Hint): boolean {
  return commandsIn(hint).some((command) => {
    const declared = clientCommandOf(command);
    const listsSettings = command.command.join(" ") === "proa cluster set";
    return declared !== undefined && declared.readsOnly !== true && !listsSettings;
  });
}

/** Adds the flags that the command takes and does not have yet. A command that is no client stays as it is. */
export function withConnection(
  command: SuggestedCommand,
  { connection, target }: { readonly connection: readonly Flag[]; readonly target: readonly Flag[] },
): SuggestedCommand {
  const declared = clientCommandOf(command);
  if (declared === undefined) return command;
  // With the flag, an export would move the context that it replaces to that space.
  const needsSpace = declared.inSpace === true && !coversAllSpaces(command) && !isCommand(command, "context export");
  const applies = ([name]: Flag): boolean => name !== "--space" || needsSpace;
  const connected = withFlags(command, connection.filter(applies));
  // A data directory identifies its own cluster, and such a command must work while no node responds.
  return hasFlag(command, "--data") ? connected : withFlags(connected, target.filter(applies));
}

/** The declaration of a suggested command, if that command connects to a cluster. */
export function clientCommandOf(command: SuggestedCommand): Command | undefined {
  if (command.command[0] !== "proa") return undefined;
  const declared = commands.findLast(({ path }) => isCommand(command, path.join(" ")));
  return declared !== undefined && traitsOf(declared).connects ? declared : undefined;
}
