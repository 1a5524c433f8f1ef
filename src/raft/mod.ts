/**
 * Raft as built here. Sections (§) are the paper's. Rules that go beyond it are cited as P1, E4 or M13 (for durability, elections,
 * membership, …): docs/internals/correctness.md explains each in a line and names its test. docs/internals/architecture.md is the map of all folders.
 *
 * {@link Raft} is a value that inputs change: messages of peers (`step`), time (`tick`), proposals, reads, and the news
 * that writes are durable (`persisted`) or entries applied. It does nothing itself. `ready()` says what must happen: messages
 * that may leave at once, one ordered write with the messages that wait for it, committed entries, decided reads.
 *
 * | topic | file |
 * |---|---|
 * | state of figure 2: term, vote, timers; which messages wait for the disk | `state.ts`, `options.ts` |
 * | the roles: what each remembers, how one becomes another (figure 4), what each does as time passes | `roles.ts`, `transitions.ts`, `follower.ts`, `leader.ts` |
 * | inputs, the term rule (§5.1), output | `raft.ts`, `message.ts`, `ready.ts` |
 * | leader election (§5.2): the candidate, the voter, the timeouts | `election.ts`, `request_vote.ts`, `adaptive_timeouts.ts` |
 * | heartbeats, and whether a quorum still answers | `heartbeats.ts` |
 * | log replication (§5.3): a proposal, the sender, the receiver | `proposals.ts`, `replication.ts`, `append_entries.ts` |
 * | what a leader knows of each follower: nextIndex, matchIndex, what is in flight | `progress.ts`, `inflights.ts` |
 * | commitment (§5.4.2) | `commitment.ts`, `quorum.ts` |
 * | the log: its tail in memory, truncation, terms | `log.ts`, `term_runs.ts` |
 * | log compaction (§7): what may go, the sender of a snapshot, the receiver | `log_compaction.ts`, `send_snapshot.ts`, `chunk_window.ts`, `install_snapshot.ts` |
 * | membership changes (thesis §4) | `membership.ts`, `membership_change.ts`, `membership_history.ts`, `directories.ts` |
 * | reads without the log (thesis §6.4) | `read_index.ts`, `read_rounds.ts`, `lease.ts` |
 * | leadership transfer (thesis §3.10) | `leadership_transfer.ts` |
 * | what must always hold | `invariants.ts` |
 *
 * What differs from the paper, or fills its gaps:
 *
 * - **Elections** begin with a pre-vote (thesis §9.6), so that a node that was cut off returns without raising
 *   terms. A node that hears a leader, or leads with a quorum, ignores candidates (thesis §4.2.3). A leader without a quorum
 *   for one election timeout steps down (thesis §6.2). Where machines are late, these timeouts grow.
 * - **Replication** probes one append at a time until the logs are known to agree, then streams within a window.
 *   Responses say what is stored, not what was asked, so loss, repetition and reordering are harmless. Rejections carry
 *   a hint that skips whole terms.
 * - **Commitment** counts durable copies of an entry of the leader's own term; each term begins with an empty one.
 * - **Snapshots** are taken by the driver; the log then drops what they cover, and storage records
 *   both in one write. A follower whose next entry is gone gets one in chunks. Where its log already matches the snapshot, only the
 *   commit index moves; otherwise the whole log is replaced. A transfer ends when the logs connect again, however they came to.
 * - **Reads** note the commit index and wait for a round of heartbeats that starts afterwards. A follower asks
 *   the leader for such an index. Reads that allow it are answered without a round while the leader holds a lease.
 * - **Transfer** stops proposals, catches the target up and tells it to campaign.
 * - **Membership** is an entry like any other, in force once it is appended. Where voters change, two majorities decide
 *   until the leader has committed that and then, by itself, the configuration without the old half. Voters are learners first.
 *   Ids that have left are remembered for ever and never taken back; such a node is told when it asks. A voter is bound to its data
 *   directory, and does not count on another one.
 * - **Durability**: `RaftState.send` decides what waits for the disk. Followers may have an entry on disk before the leader does.
 * - A learner receives the log and never campaigns. Nothing here reads a wall clock.
 */
export * from "./types.ts";
export * from "./message.ts";
export * from "./ready.ts";
export {
  isJoint,
  membersOf,
  newMembership,
  noMembership,
  sameIds,
  type MembershipCodec,
  type MembershipTarget,
} from "./membership.ts";
export { Raft } from "./raft.ts";
export type { RaftOptions } from "./options.ts";
export type { RaftState } from "./state.ts";
export { checkState, checkStep, snapshotOf, type Snapshot } from "./invariants.ts";
