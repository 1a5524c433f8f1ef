/** Suggested commands. Words in capitals are placeholders. */
import { type Examination, isReplica } from "./examination.ts";
import { quoteLine } from "../lib/shell_quote.ts";

/** The command that restarts nodes. Outside a demo, the operator has to fill in the directory. */
export function startCommand({ isDemo, reports }: Examination): string {
  if (reports.some(isReplica)) return "start the program of the replica";
  return isDemo ? "proa demo up" : "proa node start --existing --data DIRECTORY …";
}

/** The commands that stop a node and start it with `change` in its command line. */
export function restartCommandWith(examination: Examination, id: number, change: string): string {
  if (examination.reports.some(isReplica))
    return `restart the program of replica ${id} with the version and options of the others`;
  const directory = examination.machines.get(id)?.start?.directory;
  const data = quoteLine([directory ?? "DIRECTORY"]);
  return `proa node stop --data ${data}; ${change.includes("&&") ? change : `proa node start --existing ${change} --data ${data} …`}`;
}

/** An id that no current or removed member has. */
export function unusedId(reports: Examination["reports"]): number {
  const used = reports.flatMap(({ servers, members }) => [...servers.map(({ id }) => id), ...members.retired]);
  return Math.max(0, ...used) + 1;
}
