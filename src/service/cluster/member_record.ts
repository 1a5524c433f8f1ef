/** The cluster record that describes a member to etcd clients. */
import { z } from "zod";

export const memberRecord = z
  .object({
    /** A cluster that was restored from a backup ignores the records of the original. */
    cluster: z.string(),
    /** Missing until the member has started. */
    name: z.string(),
    clientURLs: z.array(z.string()).readonly(),
    peerURLs: z.array(z.string()).readonly(),
    /** Set by `member update`, and listed instead of `peerURLs`. */
    updatedURLs: z.array(z.string()).readonly(),
    /** Set by `member add`. A voter is a Raft learner until it has caught up. */
    addedAs: z.enum(["voter", "learner"]),
  })
  .partial();

export type MemberRecord = z.infer<typeof memberRecord>;
