/** All deliberate bugs, each of which the simulator or a test must find. */
import { annotationMutants } from "./annotations.ts";
import { levelMutants } from "./levels.ts";
import { answersMutants } from "./answers.ts";
import { clientMutants } from "./clients.ts";
import { certificateMutants } from "./certificates.ts";
import { certificateListMutants } from "./certificate_list.ts";
import { renewalRecordMutants } from "./renewal_records.ts";
import { contextMutants } from "./contexts.ts";
import { datagramsMutants } from "./datagrams.ts";
import { departureMutants } from "./departures.ts";
import { diskMutants } from "./disk.ts";
import { electionsMutants } from "./elections.ts";
import { endedAccessMutants } from "./ended_access.ts";
import { epochMutants } from "./epochs.ts";
import { expiryMutants } from "./expiry.ts";
import { exportMutants } from "./exports.ts";
import { episodeMutants } from "./episodes.ts";
import { forgettingMutants } from "./forgetting.ts";
import { groupsMutants } from "./groups.ts";
import { historyMutants } from "./history.ts";
import { jobMutants } from "./jobs.ts";
import { keyLeasesMutants } from "./key_leases.ts";
import { leaseMutants } from "./leases.ts";
import { membershipMutants } from "./membership.ts";
import type { Mutant } from "./mutant.ts";
import { offlineMutants } from "./offline.ts";
import { operatorMutants } from "./operator.ts";
import { periodMutants } from "./periods.ts";
import { queueMutants } from "./queues.ts";
import { followerCommitMutants } from "./follower_commits.ts";
import { readMutants } from "./reads.ts";
import { regressionMutants } from "./regressions.ts";
import { removalMutants } from "./removals.ts";
import { renewingClientMutants } from "./renewing_clients.ts";
import { repairMutants } from "./repair.ts";
import { replicationMutants } from "./replication.ts";
import { restartMutants } from "./restarts.ts";
import { rotationGuardMutants } from "./rotation_guard.ts";
import { sessionsMutants } from "./sessions.ts";
import { slicesMutants } from "./slices.ts";
import { snapshotsMutants } from "./snapshots.ts";
import { spareMutants } from "./spares.ts";
import { transactionsMutants } from "./transactions.ts";
import { usersMutants } from "./users.ts";
import { segmentMutants } from "./segments.ts";
import { valueMutants } from "./values.ts";
import { waitMutants } from "./waits.ts";
import { wholeNodeMutants } from "./whole_nodes.ts";
import { routingMutants } from "./routing.ts";
import { configurationMutants } from "./configurations.ts";
import { applyMutants } from "./applies.ts";
import { libraryWriteMutants } from "./library_writes.ts";
import { foundingMutants } from "./founding.ts";
import { memoryMutants } from "./memory.ts";

export const mutants: readonly Mutant[] = [
  ...electionsMutants,
  ...replicationMutants,
  ...diskMutants,
  ...answersMutants,
  ...readMutants,
  ...followerCommitMutants,
  ...snapshotsMutants,
  ...repairMutants,
  ...forgettingMutants,
  ...foundingMutants,
  ...valueMutants,
  ...segmentMutants,
  ...offlineMutants,
  ...operatorMutants,
  ...slicesMutants,
  ...leaseMutants,
  ...sessionsMutants,
  ...membershipMutants,
  ...datagramsMutants,
  ...transactionsMutants,
  ...usersMutants,
  ...certificateMutants,
  ...certificateListMutants,
  ...renewalRecordMutants,
  ...rotationGuardMutants,
  ...expiryMutants,
  ...exportMutants,
  ...endedAccessMutants,
  ...epochMutants,
  ...groupsMutants,
  ...removalMutants,
  ...renewingClientMutants,
  ...spareMutants,
  ...historyMutants,
  ...annotationMutants,
  ...levelMutants,
  ...keyLeasesMutants,
  ...regressionMutants,
  ...wholeNodeMutants,
  ...clientMutants,
  ...contextMutants,
  ...queueMutants,
  ...departureMutants,
  ...routingMutants,
  ...jobMutants,
  ...periodMutants,
  ...waitMutants,
  ...restartMutants,
  ...episodeMutants,
  ...memoryMutants,
  ...applyMutants,
  ...configurationMutants,
  ...libraryWriteMutants,
];
