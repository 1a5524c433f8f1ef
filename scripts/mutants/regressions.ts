/** Bugs that a seed once found. Each mutant removes the fix, and names the scenario that must then fail. */
import type { Edit, Mutant, Scenario } from "./mutant.ts";

const groupTests = "test/store/groups/groups_test.ts";
const simulatorTests = "test/sim/regressions_test.ts";

export const regressionMutants: readonly Mutant[] = [
  regression(
    "a new leader counts on voters that are down",
    { file: "src/raft/membership_change.ts", find: " && leader.progress.get(id)?.boot !== 0", replace: "" },
    { file: "test/raft/rules_members_test.ts", title: "M8 a new leader" },
  ),
  regression(
    "a node serves from an abandoned replica",
    { file: "src/store/groups/node.ts", find: " && !this.groups.isAbandoned(group)", replace: "" },
    { file: groupTests, title: "a node whose addition to a space was lost and then cancelled" },
  ),
  regression(
    "a stopping node leaves a removal unanswered",
    { file: "src/store/groups/node.ts", find: "this.remover.stop();", replace: "" },
    { file: groupTests, title: "is refused if the leader stops during the safety check" },
  ),
  regression(
    "the liveness check ignores retransmissions",
    { file: "src/sim/checks/liveness.ts", find: " + 2 * plan.datagrams.limits.urgentTtlMs", replace: "" },
    { file: simulatorTests, title: "a message that awaits retransmission" },
  ),
  regression(
    "simulated nodes send no node heartbeats",
    { file: "src/sim/world/incarnation.ts", find: "network.ids.map(serverOf)", replace: "[]" },
    { file: simulatorTests, title: "a quiescent space of simulated nodes" },
  ),
  regression(
    "the model counts a lease from the end of its entry",
    { file: "src/sim/model/reference.ts", find: "if (index > this.appliedIndex) this.", replace: "if (false) this." },
    { file: simulatorTests, title: "the model counts a lease from the first slice" },
  ),
  regression(
    "a condition on a range counts as a read",
    { file: "src/sim/checks/registers.ts", find: "if (condition.end !== undefined) continue;", replace: "" },
    { file: simulatorTests, title: "a condition on a range is not a read" },
  ),
];

function regression(name: string, edit: Edit, scenario: Scenario): Mutant {
  return { name: `regression: ${name}`, edits: [edit], scenario };
}
