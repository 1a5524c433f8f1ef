/** Bugs in what lets a leader answer reads without asking: the lease itself, and the promises of the voters behind it. */
import { mutant, type Mutant } from "./mutant.ts";

export const leaseMutants: readonly Mutant[] = [
  mutant("lease of two timeouts", {
    file: "src/raft/lease.ts",
    find: "return now - acked.startedAt < leaseMs(options) / options.clockRatioMax - options.leaseMarginMs;",
    replace: "return now - acked.startedAt < 2 * options.electionTimeoutMs;",
  }),
  mutant("lease of an unanswered round", {
    file: "src/raft/read_index.ts",
    find: "leader.lease.holds(state.now, ackedRound(state, leader), state.options);",
    replace: "leader.lease.holds(state.now, leader.round + 0 * ackedRound(state, leader), state.options);",
  }),
  mutant("lease kept after TimeoutNow", {
    file: "src/raft/leadership_transfer.ts",
    find: "leader.lease.end();\n  leader.transfer = newTransfer(state, to);",
    replace: "leader.transfer = newTransfer(state, to);",
  }),
  mutant("closed connection ends the lease", {
    file: "src/raft/follower.ts",
    find: "state.voteAllowedAt = Math.max(state.now, state.leasedUntil);",
    replace: "state.voteAllowedAt = state.now;",
  }),
  mutant("restart waits only the node's own timeout", {
    file: "src/raft/state.ts",
    find: "Math.max(options.electionTimeoutMs, options.leaseMsMax ?? 0)",
    replace: "options.electionTimeoutMs",
  }),
  mutant("no vote refusal after boot", {
    file: "src/raft/state.ts",
    find: "this.leasedUntil = boot > 1 ? start.now + restartMs : start.now;",
    replace: "this.leasedUntil = start.now;",
  }),
  mutant("another term forgets the leader that was heard", {
    file: "src/raft/state.ts",
    find: "    this.hardStateSeq = null;\n    // An earlier leader",
    replace: "    this.hardStateSeq = null;\n    this.voteAllowedAt = 0;\n    // An earlier leader",
  }),
  mutant("lease against a clock read earlier", {
    file: "src/raft/raft.ts",
    find: "this.advance(now); // a lease",
    replace: "// a lease",
  }),
  mutant("a lease settles questions that do not trust it", {
    file: "src/raft/read_index.ts",
    find: "if (message.lease && !lease) continue;",
    replace: "",
  }),
];
