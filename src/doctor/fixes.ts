/** Suggested commands. Words in capitals are placeholders. */
import { type Examination, isReplica } from "./examination.ts";
import type { Finding } from "./finding.ts";
import { commandsIn, isCommand } from "../lib/connected_command.ts";
import { type Hint, type HintPart, proa, type SuggestedCommand } from "../lib/errors.ts";
import { andThen, forShell, quoteWord } from "../lib/shell_quote.ts";

/** Restarts the node of the default data directory. It can never found a cluster. */
const existingNodeCommand = proa`node start --existing`;

/** Stops a node of a cluster that a recovery has replaced. */
export const stopOldNodeCommand = proa`node stop`;

/** Shows why a disk is stalled. */
export const kernelLogCommand = "dmesg | tail";

/** Shows whether a node runs, and what it waits for. */
export const processCommand = "ps -C proa -o pid,stat,wchan,args";

/** The command that starts nodes that have stopped. */
export function startCommand({ isDemo, reports }: Examination): Hint {
  if (reports.some(isReplica)) return "start the program of the replica";
  return isDemo ? proa`demo up` : existingNodeCommand;
}

/** Additional flags for the start, a command to run before it, or a placeholder for a new path of the data directory. */
type Change = { readonly flags: readonly string[] } | { readonly before: string } | { readonly moveTo: string };

/** The commands that stop a node and start it with `change`. They can never found a cluster. */
export function restartCommandWith(examination: Examination, id: number, change: Change): readonly HintPart[] {
  if (examination.reports.some(isReplica))
    return [`restart the program of replica ${id} with the version and options of the others`];
  const directory = directoryOf(examination, id);
  // Compatibility (0.2.0): there is no --existing, so only a successful stop shows that the directory holds the node.
  const isOld = /^0\.[12]\./.test(examination.reports.find(({ node_id }) => node_id === id)?.version ?? "");
  const stop = proa`node stop --data ${directory}`;
  const existing = isOld ? [] : ["--existing"];
  if ("flags" in change) {
    const separator = isOld ? andThen : forShell({ posix: "; ", windows: andThen });
    return [stop, separator, proa`node start ${existing} ${change.flags} --data ${directory}`];
  }
  if ("before" in change) return inSequence([stop, change.before, proa`node start ${existing} --data ${directory}`]);
  const move = `${forShell({ posix: "mv", windows: "move" })} ${quoteWord(directory)} ${change.moveTo}`;
  return inSequence([stop, move, proa`node start --existing --data ${change.moveTo}`]);
}

/** The data directory of a node, or a placeholder. */
export function directoryOf({ machines }: Pick<Examination, "machines">, id: number): string {
  return machines.get(id)?.start?.directory ?? "DIRECTORY";
}

/** Each step runs only if the previous step has succeeded. */
export function inSequence(steps: readonly HintPart[]): readonly HintPart[] {
  return steps.flatMap((step) => [andThen, step]).slice(1);
}

const adviceOfCommand = new Map<Hint, string>([
  [existingNodeCommand, "run this on the node's host, or its usual command under systemd or proa etcd"],
  [stopOldNodeCommand, "run this on the host of each old node, or the two clusters diverge"],
  [kernelLogCommand, "look for errors of the disk on the node's host"],
  [
    processCommand,
    "its host may be down or cut off, or its process blocked: on that host, state D is a wait for the disk",
  ],
]);

/** Says where and how to run the command. Nodes do not report how they were started. */
export function withFlagsReminder(finding: Finding): Finding {
  const known = adviceOfCommand.get(finding.command);
  if (known !== undefined) return { ...finding, message: `${finding.message}; ${known}` };
  const runs = (name: string): boolean => commandsIn(finding.command).some((command) => isCommand(command, name));
  if (!runs("node stop") || !runs("node start")) return finding;
  const advice = "keep the node's other flags when you restart it, and repeat proa node install for a service";
  return { ...finding, message: `${finding.message}; ${advice}` };
}

/**
 * Extends `set`, a form of `proa cluster set`, so that it encrypts scheduled backups with a new key. The line can be
 * repeated after an error: `age-keygen` then keeps the file, and `set` must still run.
 */
export function encryptedWith(set: SuggestedCommand): Hint {
  return ["age-keygen -o identity.txt; ", set, ' backup_recipients="$(age-keygen -y identity.txt)"'];
}

/** An id that no current or removed member has. */
export function unusedId(reports: Examination["reports"]): number {
  const used = reports.flatMap(({ servers, members }) => [...servers.map(({ id }) => id), ...members.retired]);
  return Math.max(0, ...used) + 1;
}
