/** Bugs that need the exact order of steps in an episode of the simulator. */
import { type Mutant, mutant, wholeMutant } from "./mutant.ts";

const integrity = "src/store/groups/integrity";

export const episodeMutants: readonly Mutant[] = [
  mutant("episode: a write that has left the log is reported as not applied", {
    file: "src/driver/waiters.ts",
    find: 'else for (const part of waiter.parts) part.done({ kind: "unknown", reason: "leadershipLost" });',
    replace:
      'else for (const part of waiter.parts) part.done({ kind: "notApplied", reason: "notLeader", leader: null });',
  }),
  mutant("episode: a peer supplies an entry of another term", {
    file: `${integrity}/copy_supplier.ts`,
    find: "!log.matches({ index, term })",
    replace: "index > log.lastIndex",
  }),
  mutant("episode: a scrub keeps its position in the next space", {
    file: `${integrity}/scrub.ts`,
    find: "if (replica.id !== running.group) running.segment = 0;",
    replace: "",
  }),
  {
    ...wholeMutant("episode: a batch leaves under a newer policy", {
      file: "src/service/coalescer.ts",
      find: "const { writer, rules } = batch;",
      replace: "const { writer } = batch; const { rules } = this.context.access;",
    }),
    faults: ["rules"],
  },
];
