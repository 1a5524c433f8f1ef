/** Makes a printed command act on the cluster and the space that the page shows, whatever the shell selects. Pure. */
import { type Flag, isCommand, mapCommands, withFlags } from "../../../lib/messages/connected_command.ts";
import type { Hint, HintPart } from "../../../lib/errors.ts";

/** The page cannot load the table of commands. A test compares these lists with that table. */
const hostCommands = [
  "demo",
  "ui",
  "node start",
  "node stop",
  "node recover",
  "node repair",
  "cert ca",
  "cert node",
  "cert client",
  "cert show",
];
const commandsInSpace = [
  "kv",
  "leader",
  "locks",
  "cluster status",
  "cluster set",
  "cluster compact",
  "node status",
  "role grant",
  "role revoke",
  "context export",
];
const readingCommands = [
  "kv get",
  "kv ls",
  "kv history",
  "kv diff",
  "kv export",
  "kv watch",
  "locks",
  "doctor",
  "cluster status",
  "node status",
  "space ls",
  "space show",
  "auth status",
  "user ls",
  "role ls",
  "cert ls",
  "token ls",
  "backup status",
  "backup ls",
];

/**
 * `connection` selects the cluster and the user, and a command that writes also gets `clusterId`. A command that names no
 * space is for the space `default`.
 */
export function connectedParts(hint: Hint, connection: readonly Flag[], clusterId: string | null): readonly HintPart[] {
  return mapCommands(hint, (command) => {
    const isOneOf = (names: readonly string[]): boolean => names.some((name) => isCommand(command, name));
    if (isOneOf(hostCommands)) return command;
    const space: readonly Flag[] = isOneOf(commandsInSpace) ? [["--space", "default"]] : [];
    const cluster: readonly Flag[] =
      clusterId === null || isOneOf(readingCommands) ? [] : [["--cluster-id", clusterId]];
    return withFlags(command, [...space, ...connection, ...cluster]);
  });
}
