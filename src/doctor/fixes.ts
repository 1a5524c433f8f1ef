/** Suggested commands. Words in capitals are placeholders. */
import { type Examination, isReplica } from "./examination.ts";
import type { Finding } from "./finding.ts";
import { andThen, forShell, quoteLine } from "../lib/shell_quote.ts";

/** Restarts the node of the default data directory. It can never found a cluster. */
const existingNodeCommand = "proa node start --existing";

/** The command that starts nodes that have stopped. */
export function startCommand({ isDemo, reports }: Examination): string {
  if (reports.some(isReplica)) return "start the program of the replica";
  return isDemo ? "proa demo up" : existingNodeCommand;
}

/** Additional flags for the start, or a command to run before it. */
type Change = string | { readonly before: string };

/** The commands that stop a node and start it with `change`. */
export function restartCommandWith(examination: Examination, id: number, change: Change): string {
  if (examination.reports.some(isReplica))
    return `restart the program of replica ${id} with the version and options of the others`;
  const data = `--data ${quoteLine([examination.machines.get(id)?.start?.directory ?? "DIRECTORY"])}`;
  const stop = `proa node stop ${data}${forShell({ posix: "; ", windows: andThen })}`;
  if (typeof change !== "string") return `${stop}${change.before}${andThen}${existingNodeCommand} …`;
  // Compatibility (0.2.0): there is no --existing.
  const isOld = /^0\.[12]\./.test(examination.reports.find(({ node_id }) => node_id === id)?.version ?? "");
  const start = ["proa node start", isOld ? "" : "--existing", change, data].filter((words) => words !== "");
  return stop + start.join(" ");
}

const restartAdvice = "run this on the node's host, or its usual command under systemd or proa etcd";

/** Nodes do not report how they were started. */
export function withFlagsReminder(finding: Finding): Finding {
  if (finding.command === existingNodeCommand) return { ...finding, message: `${finding.message}; ${restartAdvice}` };
  if (!/^proa node stop .*proa node start .*[^…]$/.test(finding.command)) return finding;
  return { ...finding, message: `${finding.message}; keep the node's other flags when you restart it` };
}

/** An id that no current or removed member has. */
export function unusedId(reports: Examination["reports"]): number {
  const used = reports.flatMap(({ servers, members }) => [...servers.map(({ id }) => id), ...members.retired]);
  return Math.max(0, ...used) + 1;
}
