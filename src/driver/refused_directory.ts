/** The error with which a node stops if the cluster has bound it to another data directory (rule P13). */
import { ProaError } from "../lib/errors.ts";
import { membersOf, type NodeId, type RaftState } from "../raft/mod.ts";

/** The error is fatal, because none of this node's votes or acknowledgements would count. */
export function refusedDirectory(id: NodeId, { membership }: Readonly<RaftState>): ProaError {
  const unused = 1 + Math.max(id, ...membersOf(membership), ...membership.retired);
  return new ProaError(
    "DATA_FOREIGN",
    `Cannot run as node ${id}: the cluster has registered another data directory, and this one does not hold ` +
      `the log and vote of node ${id}`,
    {
      hint:
        "start it on its original directory; if that is lost, replace the node by one with an id that was never " +
        `used: proa cluster remove ${id}, then proa cluster add ${unused} HOST:PORT, and on an empty directory ` +
        `proa node start --id ${unused} --join ENDPOINT`,
    },
  );
}
