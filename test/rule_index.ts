/** The tests and mutants of each rule of docs/internals/correctness.md. `correctness_test.ts` checks that they exist. */

export interface RuleEvidence {
  /** A file with a test whose title names the rule, or a file and a part of the title of its test. */
  readonly tests: readonly (string | readonly [file: string, title: string])[];
  /** The names of the mutants in scripts/mutants that break the rule. */
  readonly mutants?: readonly string[];
}

export const ruleIndex: Readonly<Record<string, RuleEvidence>> = {
  P1: {
    tests: ["test/raft/rules_storage_test.ts"],
    mutants: ["vote not persisted", "vote leaves before the disk has it"],
  },
  P2: {
    tests: ["test/raft/rules_storage_test.ts", "test/store/groups/node_test.ts"],
    mutants: [
      "leader counts itself before its disk",
      "acknowledgement leaves before the disk has it",
      "acknowledgement of an earlier term kept",
    ],
  },
  P3: {
    tests: ["test/raft/rules_storage_test.ts", "test/extended/power_cut_test.ts"],
    mutants: ["term persisted after its entries"],
  },
  P4: { tests: ["test/raft/rules_storage_test.ts"], mutants: ["vote forgotten on restart", "two votes in a term"] },
  P5: { tests: ["test/raft/rules_storage_test.ts", "test/extended/power_cut_test.ts"] },
  P6: { tests: ["test/raft/rules_storage_test.ts"], mutants: ["late disk completion after truncation counted"] },
  P7: { tests: ["test/long/disk_test.ts", "test/runtime/storage/data_directory_test.ts"] },
  P8: { tests: ["test/long/disk_test.ts", "test/runtime/storage/data_directory_test.ts"] },
  P9: { tests: ["test/runtime/storage/sqlite_test.ts"] },
  P10: { tests: ["test/storage/snapshots_test.ts"] },
  P11: {
    tests: ["test/long/disk_test.ts", "test/storage/sqlite_compaction_test.ts", "test/storage/sqlite_torn_test.ts"],
  },
  P12: {
    tests: ["test/long/store/groups/snapshots_test.ts", "test/storage/memory_test.ts"],
    mutants: ["payloads are not checked"],
  },
  P13: {
    tests: [
      "test/raft/rules_directory_test.ts",
      "test/raft/rules_reversion_test.ts",
      "test/runtime/storage/data_directory_test.ts",
      "test/extended/amnesia_test.ts",
    ],
    mutants: ["removed node is taken back", "empty directory may vote"],
  },
  P14: {
    tests: ["test/raft/rules_storage_test.ts", "test/long/store/groups/snapshots_test.ts"],
    mutants: ["apply twice after restart"],
  },
  P15: {
    tests: [
      "test/raft/rules_snapshots_test.ts",
      "test/raft/rules_storage_test.ts",
      ["test/storage/commit_note_test.ts", "a commit note for an entry that is not in the log"],
      ["test/store/groups/lone_survivor_test.ts", "a node that starts without a majority"],
    ],
  },
  P16: {
    tests: ["test/raft/rules_adaptive_timeouts_test.ts", "test/raft/rules_disk_test.ts", "test/long/disk_test.ts"],
  },
  P17: {
    tests: ["test/recovery/repair_test.ts", "test/recovery/repair_plan_test.ts"],
    mutants: [
      "forgetting: repair keeps a log without a floor",
      "forgetting: repair keeps a log without a floor while a voter is silent",
      "forgetting: repair trusts the voters of a kept log",
      "forgetting: repair copies from the second voter without a floor",
      "forgetting: repair copies less than the leader's log",
    ],
  },
  P18: {
    tests: ["test/raft/rules_floor_test.ts", "test/storage/noted_log_test.ts", "test/store/groups/groups_test.ts"],
    mutants: [
      "forgetting: vote below the floor",
      "forgetting: campaign below the floor",
      "forgetting: no term is skipped",
      "forgetting: floor ends with a restart",
      "forgetting: no floor for the other spaces",
      "forgetting: evidence is replaced before the other floors are stored",
      "forgetting: no floor for a space that was lost as a whole",
      "forgetting: floor takes its term from the reverted log",
      "forgetting: partner is taken from the reverted log",
      "forgetting: partner gets no vote",
      "forgetting: note of a term is not synced",
      "forgetting: note of a partner is not synced",
      "forgetting: partner is not noted again after a power cut",
      "forgetting: note is not lowered before a truncation",
      "forgetting: note is written before its entries are durable",
      "forgetting: evidence of a peer is ignored",
      "forgetting: evidence of a peer covers only the entries that it has",
      "forgetting: no floor for a space that an old copy lacks",
      "forgetting: unknown floor follows a deposed leader",
    ],
  },
  P19: {
    tests: ["test/raft/rules_floor_test.ts"],
    mutants: [
      "accepted loss: command ignores the logs of the members that respond",
      "accepted loss: second run keeps the floor of the first",
      "accepted loss: no epoch begins",
      "accepted loss: running node ignores a newer log",
      "accepted loss: node does not wait for the other logs",
      "accepted loss: learner is not invited",
      "accepted loss: floor ends before the election",
    ],
  },
  E1: {
    tests: ["test/raft/rules_elections_test.ts", "test/raft/rules_snapshots_test.ts"],
    mutants: ["vote for a shorter log"],
  },
  E2: { tests: ["test/raft/rules_elections_test.ts"], mutants: ["votes although a leader is heard"] },
  E3: { tests: ["test/raft/rules_elections_test.ts"], mutants: ["pre-vote counted as a vote"] },
  E4: { tests: ["test/raft/rules_elections_test.ts"] },
  E5: {
    tests: [
      "test/raft/rules_adaptive_timeouts_test.ts",
      ["test/extended/busy_test.ts", "machines that are busy for a hundred election timeouts"],
      "test/raft/rules_elections_test.ts",
      "test/store/groups/node_test.ts",
    ],
    mutants: ["isolated leader never steps down"],
  },
  E6: { tests: ["test/raft/rules_elections_test.ts"] },
  E7: { tests: ["test/raft/rules_elections_test.ts"], mutants: ["candidate wins before its own vote is durable"] },
  E8: { tests: ["test/raft/rules_elections_test.ts", "test/raft/rules_members_test.ts"] },
  E9: {
    tests: ["test/store/groups/failover_test.ts", "test/raft/rules_lease_test.ts"],
    mutants: ["closed connection ends the lease"],
  },
  L1: { tests: ["test/raft/rules_replication_test.ts"], mutants: ["no no-op, read index at once"] },
  L2: {
    tests: ["test/raft/rules_replication_test.ts"],
    mutants: ["commit an older term by counting", "acknowledge before quorum"],
  },
  L3: {
    tests: ["test/raft/rules_replication_test.ts", "test/raft/rules_read_requests_test.ts"],
    mutants: [
      "followers commit min(leaderCommit, own last index)",
      "heartbeat tells the leader's commit index",
      "read index commits an entry of another term",
    ],
  },
  L4: {
    tests: ["test/raft/rules_replication_test.ts"],
    mutants: ["truncate on any append", "append without looking at the previous entry"],
  },
  L5: { tests: ["test/raft/rules_replication_test.ts"] },
  L6: { tests: ["test/raft/rules_replication_test.ts"] },
  L7: { tests: ["test/raft/rules_replication_test.ts"] },
  L8: { tests: ["test/raft/rules_replication_test.ts"] },
  L9: { tests: ["test/raft/rules_replication_test.ts"] },
  L10: {
    tests: ["test/raft/rules_flow_test.ts", "test/raft/rules_snapshots_test.ts"],
    mutants: ["lost window is never sent again"],
  },
  L11: {
    tests: ["test/raft/rules_flow_test.ts", "test/raft/rules_members_test.ts"],
    mutants: ["stale append response after restart counted"],
  },
  L12: { tests: ["test/raft/rules_flow_test.ts", "test/store/groups/node_test.ts"] },
  L13: { tests: [["test/protocols/rest/kv_test.ts", "oversized keys and values fail"]] },
  L14: { tests: ["test/wire/frame_test.ts"], mutants: ["frames are not checked"] },
  L15: { tests: ["test/raft/rules_members_test.ts"] },
  L16: {
    tests: ["test/raft/rules_follower_commit_test.ts", "test/e2e/linearizable_test.ts"],
    mutants: [
      "follower commits: the leader announces what its disk lacks",
      "follower commits: the follower counts what its disk lacks",
      "follower commits: an entry of another term counts",
      "follower commits: any two nodes are a quorum",
      "follower commits: during a change of voters",
      "follower commits: a deposed leader's announcement is kept",
      "follower commits: another incarnation counts",
    ],
  },
  R1: {
    tests: ["test/raft/rules_lease_test.ts", "test/raft/rules_reads_test.ts"],
    mutants: ["no no-op, read index at once"],
  },
  R2: {
    tests: ["test/raft/rules_reads_test.ts"],
    mutants: ["reads without a round", "read round from before the read counted"],
  },
  R3: {
    tests: ["test/raft/rules_reads_test.ts", "test/store/groups/node_test.ts"],
    mutants: ["read answered before its index is applied", "old answer settles a newer question"],
  },
  R4: {
    tests: [
      "test/raft/rules_adaptive_timeouts_test.ts",
      "test/raft/rules_lease_test.ts",
      "test/store/groups/node_test.ts",
    ],
    mutants: ["lease of two timeouts", "lease of an unanswered round"],
  },
  R5: { tests: ["test/raft/rules_lease_test.ts"], mutants: ["lease kept after TimeoutNow"] },
  R6: {
    tests: ["test/raft/rules_lease_test.ts", "test/store/groups/failover_test.ts"],
    mutants: ["no vote refusal after boot", "restart waits only the node's own timeout"],
  },
  R7: {
    tests: ["test/raft/rules_lease_test.ts", "test/store/groups/node_test.ts"],
    mutants: ["lease against a clock read earlier"],
  },
  R8: { tests: ["test/raft/rules_reads_test.ts"], mutants: ["a lease settles questions that do not trust it"] },
  R9: {
    tests: ["test/raft/rules_read_requests_test.ts"],
    mutants: [
      "read request confirms without a quorum",
      "whole: read request confirms without a quorum",
      "read request of any voter confirms",
      "read request of a learner confirms",
      "whole: read request of a learner confirms",
      "read request confirms by the incoming half",
      "read request confirms with a removed leader",
      "read request confirms before the first commit",
    ],
  },
  R10: {
    tests: ["test/raft/rules_follower_commit_test.ts"],
    mutants: [
      "follower commits: a round reads the commit index",
      "follower commits: a lease reads the commit index",
      "follower commits: a follower reads the commit index",
      "follower commits: a silent follower has committed nothing",
      "follower commits: a follower does not report its commit",
      "follower commits: a restart clears the announcements",
      "follower commits: a floor is set to the commit index",
      "follower commits: a pending read index commits",
    ],
  },
  M1: {
    tests: ["test/raft/rules_membership_test.ts"],
    mutants: ["configuration acts at apply", "configuration stays when its entry is cut"],
  },
  M2: { tests: ["test/raft/rules_membership_test.ts"], mutants: ["two changes at once"] },
  M3: { tests: ["test/raft/rules_membership_test.ts"] },
  M4: {
    tests: ["test/raft/quorum_test.ts", "test/raft/rules_membership_test.ts"],
    mutants: ["joint configuration commits by its new half alone", "joint configuration elects by its new half alone"],
  },
  M5: {
    tests: ["test/raft/rules_membership_test.ts"],
    mutants: ["joint configuration left before it is committed", "joint configuration is never left"],
  },
  M6: { tests: ["test/raft/quorum_test.ts", "test/raft/rules_membership_test.ts"] },
  M7: { tests: ["test/raft/rules_membership_test.ts"], mutants: ["learner counted in quorums"] },
  M8: {
    tests: ["test/raft/rules_members_test.ts", "test/store/groups/membership_test.ts"],
    mutants: ["new leader counts on voters it has not heard"],
  },
  M9: { tests: ["test/raft/rules_members_test.ts"], mutants: ["removed leader goes on counting itself"] },
  M10: { tests: ["test/raft/rules_members_test.ts"] },
  M11: {
    tests: ["test/raft/rules_members_test.ts", "test/service/pipeline_test.ts"],
    mutants: ["removed node campaigns"],
  },
  M12: { tests: ["test/raft/rules_members_test.ts"], mutants: ["snapshot without configuration"] },
  M13: {
    tests: [
      "test/e2e/other_cluster_test.ts",
      ["test/runtime/storage/data_directory_test.ts", "a directory of another node, another cluster or a newer format"],
    ],
  },
  G1: { tests: ["test/store/groups/groups_test.ts"], mutants: ["removed group is founded again"] },
  G2: {
    tests: ["test/store/groups/groups_test.ts"],
    mutants: ["a write of one group lets go the promises of another"],
  },
  G3: { tests: ["test/store/groups/groups_test.ts", "test/raft/rules_quiescence_test.ts"] },
  G4: { tests: ["test/store/groups/groups_test.ts"] },
  G5: { tests: ["test/store/groups/groups_test.ts"], mutants: ["node is removed before its spaces have moved"] },
  G6: { tests: ["test/service/space_removal_test.ts"] },
  G7: {
    tests: ["test/store/groups/founding_test.ts"],
    mutants: [
      "founding: write is accepted before the record",
      "founding: voter is promoted before its record",
      "founding: directory is not confirmed",
    ],
  },
  G8: { tests: ["test/service/space_removal_test.ts"] },
  T1: { tests: ["test/raft/rules_transfer_test.ts"], mutants: ["transfer goes on proposing"] },
  T2: { tests: ["test/raft/rules_transfer_test.ts"] },
  T3: { tests: ["test/raft/rules_members_test.ts", "test/raft/rules_transfer_test.ts"] },
  S1: {
    tests: ["test/raft/rules_snapshots_test.ts", "test/long/store/groups/snapshots_test.ts"],
    mutants: ["log compacted before the snapshot is durable", "snapshot says that it holds what is committed"],
  },
  S2: {
    tests: ["test/raft/rules_snapshots_test.ts", "test/long/store/groups/snapshots_test.ts"],
    mutants: ["snapshot drops a matching tail", "snapshot that the log has overtaken is installed"],
  },
  S3: {
    tests: ["test/raft/rules_snapshots_test.ts", "test/long/store/groups/snapshots_test.ts"],
    mutants: ["installed snapshot leaves the old log on disk"],
  },
  S4: { tests: ["test/raft/rules_snapshots_test.ts"] },
  S5: { tests: ["test/raft/rules_snapshots_test.ts", "test/long/store/groups/snapshots_test.ts"] },
  S6: { tests: ["test/raft/rules_snapshots_test.ts"], mutants: ["leader never leaves the snapshot state"] },
  S7: { tests: ["test/long/store/groups/snapshots_test.ts"] },
  S8: { tests: ["test/long/store/groups/snapshots_test.ts"], mutants: ["a released store serves reads"] },
  S9: {
    tests: ["test/raft/rules_repair_test.ts"],
    mutants: [
      "a corrupt follower goes on applying",
      "an old snapshot repairs a follower",
      "a corrupt follower stays quiescent",
    ],
  },
  S10: { tests: ["test/raft/rules_repair_test.ts"], mutants: ["a repair drops acknowledged entries"] },
  S11: {
    tests: ["test/raft/rules_repair_test.ts"],
    mutants: [
      "a corrupt leader hands over to a corrupt voter",
      "a leader waits for ever on its corrupt entry",
      "a corrupt leader resends failing snapshots at once",
    ],
  },
  V1: {
    tests: ["test/storage/segmented_log_test.ts"],
    mutants: [
      "values: a log row is written before its payload is synced",
      "values: a sync covers what was appended while it ran",
      "values: a checkpoint is stored before its values are synced",
    ],
  },
  V2: {
    tests: ["test/store/disk_values_test.ts"],
    mutants: [
      "values: a value is not checked",
      "values: a log payload is not checked",
      "values: a transaction continues after a failed load",
      "values: a backup continues after a failed load",
      "values: a response is released with its holes",
      "values: a transaction compares a value before it is loaded",
    ],
  },
  V3: {
    tests: ["test/store/disk_values_test.ts"],
    mutants: [
      "values: a segment is deleted before its snapshot is recorded",
      "values: a segment is deleted while the log needs it",
      "values: a start forgets the segments of the log",
      "values: a segment is deleted during a load",
      "values: a segment is deleted while its checkpoint is sent",
    ],
  },
  V4: {
    tests: [["test/store/disk_values_test.ts", "results, reads and images do not depend"]],
    mutants: [
      "values: the cache fills a reused extent",
      "values: the reclaimer moves a reused extent",
      "values: a checkpoint is sent with the size of its file",
    ],
  },
  V5: {
    tests: ["test/storage/segmented_log_test.ts", "test/store/disk_values_test.ts"],
    mutants: [
      "values: segments are enabled below level 7",
      "values: a payload goes to a segment below level 7",
      "values: a checkpoint is written below level 7",
    ],
  },
  V6: {
    tests: ["test/service/segment_repair_test.ts"],
    mutants: ["a restart forgets a corrupt segment", "a paused replica counts as current"],
  },
  V7: {
    tests: ["test/service/value_repair_test.ts"],
    mutants: [
      "only one member is asked for a copy",
      "an entry gives up on a peer that is down",
      "a value without a copy is not tried again",
      "a scrub skips a segment",
      "a fetched value is not stored",
    ],
  },
  V8: { tests: ["test/service/value_repair_test.ts"], mutants: ["a removal verifies no member"] },
  C1: {
    tests: [
      "test/store/sessions_test.ts",
      ["test/client/repeat_test.ts", "a write that was not answered is sent again"],
      ["test/long/sim/core_seeds_test.ts", "new seeds"],
    ],
    mutants: ["a repeated request is carried out again", "sessions are not in the snapshot"],
  },
  C2: {
    tests: [
      ["test/store/groups/node_test.ts", "a partitioned leader reports an unknown outcome"],
      ["test/long/sim/core_seeds_test.ts", "new seeds"],
    ],
    mutants: ["lost leadership refuses what is in the log"],
  },
  C3: {
    tests: ["test/long/store/groups/snapshots_test.ts", "test/store/groups/node_test.ts"],
    mutants: ["waiter keyed by index only"],
  },
  C4: { tests: [["test/service/forwarding_test.ts", "a write in a forwarding loop"]] },
  C5: {
    tests: [["test/long/sim/core_seeds_test.ts", "new seeds"]],
    mutants: ["memory sorts a failed condition as done"],
  },
  C6: {
    tests: ["test/service/follower_response_test.ts"],
    mutants: [
      "follower commits: a place holds for any term",
      "follower commits: the first result of the entry",
      "follower commits: a write under an outdated policy is acknowledged",
      "follower commits: an administrative change is acknowledged",
    ],
  },
  D1: {
    tests: [["test/store/key_types_test.ts", "every readable revision has the types"]],
    mutants: ["types: a branch without a change records them", "types: a compaction ignores the kept deployments"],
  },
  D2: {
    tests: [["test/service/type_guard_test.ts", "a new leader checks a put against an apply"]],
    mutants: [
      "type guard: it refuses the puts of etcd",
      "type guard: it ignores transactions",
      "type guard: it ignores an apply in flight",
    ],
  },
  D3: {
    tests: [["test/protocols/rest/document_test.ts", "every node returns the applied document"]],
    mutants: [
      "document: a follower keeps its first types",
      "document: a node serves the document that it knows",
      "document: an old revision has the current types",
    ],
  },
  D4: {
    tests: [["test/store/past_model_test.ts", "kept revisions equal the model's"]],
    mutants: [
      "past: a put by hand is not recorded",
      "past: the state before the oldest deployment is dropped",
      "past: a merged edit hides the state before a deployment",
    ],
  },
  D5: {
    tests: [["test/store/past_test.ts", "a kept revision is not served for a range beyond the prefix"]],
    mutants: ["past: a range beyond the prefix is served"],
  },
  D6: {
    tests: [["test/store/past_test.ts", "leave nothing behind"]],
    mutants: ["past: keys with a lease are kept", "past: an eviction frees no version"],
  },
  K1: {
    tests: [
      "test/long/sim/whole_seeds_test.ts",
      ["test/service/certificate_renewal_test.ts", "a rotation renews only recorded, renewable certificates"],
    ],
    mutants: [
      "renewing clients: a copied serial number is renewed",
      "renewing clients: a key is renewed under any name",
      "renewing clients: an expired key is renewed",
      "renewing clients: every issued certificate is renewable",
      "renewing clients: a follower renews from the records that it has",
    ],
  },
  K2: {
    tests: [
      "test/long/sim/whole_seeds_test.ts",
      ["test/service/certificate_renewal_test.ts", "does not change whose certificate is renewed"],
    ],
    mutants: ["renewing clients: a successor lasts longer than its predecessor"],
  },
  K3: {
    tests: ["test/long/sim/whole_seeds_test.ts", "test/long/sim/unattended_clients_test.ts"],
    mutants: [
      "renewing clients: a revocation spares the other certificates of the key",
      "renewing clients: an open connection outlasts its certificate",
      "renewing clients: a new user gets the certificates of a removed one",
    ],
  },
  K4: {
    tests: ["test/long/sim/whole_seeds_test.ts", ["test/server/rotation_guard_test.ts", "lose every route of root"]],
    mutants: ["renewing clients: a forger uses the routes of root during a rotation"],
  },
  K5: {
    tests: [
      "test/long/sim/whole_seeds_test.ts",
      ["test/service/rotation_holders_test.ts", "a few seconds after the last machine"],
    ],
    mutants: [
      "renewing clients: a renewal counts before its machine has saved it",
      "renewing clients: a rotation waits only for the machines that have asked",
      "renewing clients: a machine of the new CA holds a rotation up",
    ],
  },
  K6: {
    tests: ["test/long/sim/whole_seeds_test.ts", "test/long/sim/unattended_clients_test.ts"],
    mutants: [
      "renewing clients: a certificate is renewed only for a rotation",
      "renewing clients: a context keeps its first endpoints",
    ],
  },
  K7: {
    tests: [
      "test/long/sim/whole_seeds_test.ts",
      ["test/service/certificate_renewal_test.ts", "share one renewal, and write nothing more"],
    ],
    mutants: ["renewing clients: a record keeps every certificate of a machine"],
  },
  X1: {
    tests: [
      ["test/tidy/tidy_test.ts", "the repository is tidy"],
      ["test/long/sim/core_seeds_test.ts", "new seeds"],
    ],
  },
  X2: {
    tests: [
      "test/raft/rules_adaptive_timeouts_test.ts",
      "test/raft/rules_elections_test.ts",
      "test/store/groups/process_rules_test.ts",
    ],
  },
  X3: { tests: ["test/extended/power_cut_test.ts", "test/long/store/groups/process_test.ts"] },
  X4: {
    tests: [
      "test/raft/rules_members_test.ts",
      "test/store/groups/versions_test.ts",
      "test/raft/rules_replication_test.ts",
      "test/wire/membership_codec_test.ts",
    ],
  },
  X5: { tests: ["test/store/groups/process_rules_test.ts", "test/long/store/groups/process_test.ts"] },
};
