/** The messages of the Lease, Cluster, Maintenance, Lock and Election services of etcd, with their numbers. */
import { header, KeyValue } from "./kv_messages.ts";
import { bool, bytes, enumeration, id, int64, many, message, type MessageOf, one, string, uint32 } from "./schema.ts";

export const LeaseGrantRequest = message({ TTL: int64(1), ID: id(2) });
export const LeaseGrantResponse = message({ header, ID: id(2), TTL: int64(3), error: string(4) });
export const LeaseRevokeRequest = message({ ID: id(1) });
export const LeaseKeepAliveRequest = message({ ID: id(1) });
export const LeaseKeepAliveResponse = message({ header, ID: id(2), TTL: int64(3) });
export const LeaseTimeToLiveRequest = message({ ID: id(1), keys: bool(2) });
export const LeaseTimeToLiveResponse = message({
  header,
  ID: id(2),
  TTL: int64(3),
  grantedTTL: int64(4),
  keys: many(bytes(5)),
});
const LeaseStatus = message({ ID: id(1) });
export const LeaseLeasesResponse = message({ header, leases: many(one(2, () => LeaseStatus)) });

export const Member = message({
  ID: id(1),
  name: string(2),
  peerURLs: many(string(3)),
  clientURLs: many(string(4)),
  isLearner: bool(5),
});
export type Member = MessageOf<typeof Member>;
/** The response to MemberRemove, MemberUpdate, MemberList and MemberPromote. */
export const MembersResponse = message({ header, members: many(one(2, () => Member)) });
export const MemberAddRequest = message({ peerURLs: many(string(1)), isLearner: bool(2) });
export const MemberAddResponse = message({ header, member: one(2, () => Member), members: many(one(3, () => Member)) });
export const MemberRemoveRequest = message({ ID: id(1) });
export const MemberUpdateRequest = message({ ID: id(1), peerURLs: many(string(2)) });
export const MemberListRequest = message({ linearizable: bool(1) });
export const MemberPromoteRequest = message({ ID: id(1) });

export const alarmTypes = ["NONE", "NOSPACE", "CORRUPT"] as const;
export const AlarmRequest = message({
  action: enumeration(1, ["GET", "ACTIVATE", "DEACTIVATE"]),
  memberID: id(2),
  alarm: enumeration(3, alarmTypes),
});
const AlarmMember = message({ memberID: id(1), alarm: enumeration(2, alarmTypes) });
export const AlarmResponse = message({ header, alarms: many(one(2, () => AlarmMember)) });
const DowngradeInfo = message({ enabled: bool(1), targetVersion: string(2) });
export const StatusResponse = message({
  header,
  version: string(2),
  dbSize: int64(3),
  leader: id(4),
  raftIndex: int64(5),
  raftTerm: int64(6),
  raftAppliedIndex: int64(7),
  errors: many(string(8)),
  dbSizeInUse: int64(9),
  isLearner: bool(10),
  storageVersion: string(11),
  dbSizeQuota: int64(12),
  downgradeInfo: one(13, () => DowngradeInfo),
});
export const HashResponse = message({ header, hash: uint32(2) });
export const HashKVRequest = message({ revision: int64(1) });
export const HashKVResponse = message({ header, hash: uint32(2), compact_revision: int64(3), hash_revision: int64(4) });
export const SnapshotResponse = message({ header, remaining_bytes: int64(2), blob: bytes(3), version: string(4) });
export const MoveLeaderRequest = message({ targetID: id(1) });
export const DowngradeRequest = message({
  action: enumeration(1, ["VALIDATE", "ENABLE", "CANCEL"]),
  version: string(2),
});
export const DowngradeResponse = message({ header, version: string(2) });

export const LockRequest = message({ name: bytes(1), lease: id(2) });
export const LockResponse = message({ header, key: bytes(2) });
export const UnlockRequest = message({ key: bytes(1) });

export const LeaderKey = message({ name: bytes(1), key: bytes(2), rev: int64(3), lease: id(4) });
export type LeaderKey = MessageOf<typeof LeaderKey>;
export const CampaignRequest = message({ name: bytes(1), lease: id(2), value: bytes(3) });
export const CampaignResponse = message({ header, leader: one(2, () => LeaderKey) });
export const LeaderRequest = message({ name: bytes(1) });
export const LeaderResponse = message({ header, kv: one(2, () => KeyValue) });
export const ResignRequest = message({ leader: one(1, () => LeaderKey) });
export const ProclaimRequest = message({ leader: one(1, () => LeaderKey), value: bytes(2) });
