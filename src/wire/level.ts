/**
 * Feature levels. A build's level identifies the newest commands, payloads and snapshot formats that it can read, and
 * increases when a format is added that earlier builds cannot read. A cluster agrees on a level through a command that
 * is written once every member is known to support it. From then on, formats of that level may be written, and older
 * builds can no longer participate.
 */

/** The level that each feature requires before it may be written to the log. f3a0b72 and 157292b read level 0. */
export const featureLevels = {
  /** Users, roles, and entries stamped with the access policy revision that authorized them. */
  users: 1,
  /** The directory of spaces besides `default`. */
  spaces: 2,
  /** Transactions that compare every key of a range. */
  ranges: 3,
  /** Cluster records. */
  records: 4,
  /** Leases with etcd's semantics, compactions that retain their last revision, and long transactions. */
  etcd: 4,
  /** Requests with an id that carry their fingerprint and their owner in a field. */
  origins: 4,
  /** Further backup settings: recipients, and daily and weekly retention. */
  encryption: 5,
  /** The records of a CA rotation. */
  rotation: 5,
  /** The times of revisions, and the setting `history_age`. */
  time: 6,
  /** Segments and checkpoints in data directories, and the request of a corrupt replica for a snapshot. */
  segments: 7,
  /** The leader's eviction of stored responses. */
  eviction: 8,
  /** Revoked client certificates. */
  revocation: 8,
  /** The setting that replaces a silent voter by a spare. */
  spares: 8,
  /** The messages with which a replica fetches one corrupt value or entry from its peers. */
  copies: 8,
  /** The authors of revisions, and the queries that list them. */
  authors: 8,
  /** Several forwarded requests in one frame of `/rpc`. */
  bundles: 8,
  /** The messages of revisions, the mark of a deployment, and the query for the last write of a key. */
  annotations: 9,
  /** The records of a space's founding and removal, and the seal in its own log. */
  seals: 10,
  /** Terms that begin an epoch, and so make the store skip revisions and lease ids. */
  epochs: 10,
  /** Transactions that read the oldest or newest keys of a range. */
  queues: 10,
  /** The keys of listed client certificates, their renewal, and their end with a user or a rotation. */
  renewal: 10,
  /** The messages with which a follower commits an entry, and responds to a write that it has forwarded. */
  followerCommits: 10,
  /** The types and the deployments that an apply records. */
  configurations: 10,
} as const;

/** The level of this build. */
export const supportedLevel = Math.max(...Object.values(featureLevels));

/**
 * The level of the previous release. A cluster below it rises to it before it accepts any other command, so only the code
 * that applies stored entries and reads stored images needs to know the lower levels.
 */
export const floorLevel: number = featureLevels.annotations;

/** The oldest release that can share a cluster with this build. */
export const previousRelease = "0.7.0";

/** What levels 1, 2 and so on add, for operators. */
const descriptions = [
  "users and roles",
  "spaces",
  "transactions that compare ranges",
  "join tokens, scheduled backups, etcd's leases, compaction and member names, and request ids that belong to a user",
  "encrypted backups, daily and weekly retention, and CA rotation",
  "times in the history, and the setting history_age",
  "values on disk, for data larger than memory",
  "stored responses that fit the memory of every member, revoked certificates, spares, the repair of single values, and authors in the history",
  "messages in the history, and the detection of hotfixes by kv apply",
  "the types and the last deployments of a configuration, client certificates that renew themselves, writes through a follower in one round trip, the safe removal of spaces, and fencing tokens that keep rising after a removal or an accepted loss",
];

/** Describes the features above level `before`, up to level `after`. */
export function featuresBetween(before: number, after: number): readonly string[] {
  return Array.from({ length: after - before }, (_, at) => descriptions[before + at] ?? `level ${before + at + 1}`);
}
