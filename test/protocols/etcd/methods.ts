/** The gRPC methods that tests call. The table is not derived from the server's table, so that it checks that table. */
import * as auth from "../../../src/protocols/etcd/proto/auth_messages.ts";
import * as cluster from "../../../src/protocols/etcd/proto/cluster_messages.ts";
import * as kv from "../../../src/protocols/etcd/proto/kv_messages.ts";

/** The request and response types of each method. */
export const methods = {
  "Auth/AuthDisable": [kv.EmptyMessage, kv.HeaderOnlyResponse],
  "Auth/AuthEnable": [kv.EmptyMessage, kv.HeaderOnlyResponse],
  "Auth/AuthStatus": [kv.EmptyMessage, auth.AuthStatusResponse],
  "Auth/Authenticate": [auth.AuthenticateRequest, auth.AuthenticateResponse],
  "Auth/RoleAdd": [auth.NameRequest, kv.HeaderOnlyResponse],
  "Auth/RoleDelete": [auth.RoleRequest, kv.HeaderOnlyResponse],
  "Auth/RoleGet": [auth.RoleRequest, auth.RoleGetResponse],
  "Auth/RoleGrantPermission": [auth.RoleGrantRequest, kv.HeaderOnlyResponse],
  "Auth/RoleList": [kv.EmptyMessage, auth.RolesResponse],
  "Auth/RoleRevokePermission": [auth.RoleRevokeRequest, kv.HeaderOnlyResponse],
  "Auth/UserAdd": [auth.UserAddRequest, kv.HeaderOnlyResponse],
  "Auth/UserChangePassword": [auth.ChangePasswordRequest, kv.HeaderOnlyResponse],
  "Auth/UserDelete": [auth.NameRequest, kv.HeaderOnlyResponse],
  "Auth/UserGet": [auth.NameRequest, auth.RolesResponse],
  "Auth/UserGrantRole": [auth.UserGrantRoleRequest, kv.HeaderOnlyResponse],
  "Auth/UserList": [kv.EmptyMessage, auth.UserListResponse],
  "Auth/UserRevokeRole": [auth.UserRevokeRoleRequest, kv.HeaderOnlyResponse],
  "Cluster/MemberAdd": [cluster.MemberAddRequest, cluster.MemberAddResponse],
  "Cluster/MemberList": [cluster.MemberListRequest, cluster.MembersResponse],
  "Cluster/MemberPromote": [cluster.MemberPromoteRequest, cluster.MembersResponse],
  "Cluster/MemberRemove": [cluster.MemberRemoveRequest, cluster.MembersResponse],
  "Election/Campaign": [cluster.CampaignRequest, cluster.CampaignResponse],
  "Election/Leader": [cluster.LeaderRequest, cluster.LeaderResponse],
  "Election/Observe": [cluster.LeaderRequest, cluster.LeaderResponse],
  "Election/Proclaim": [cluster.ProclaimRequest, kv.HeaderOnlyResponse],
  "Election/Resign": [cluster.ResignRequest, kv.HeaderOnlyResponse],
  "KV/Compact": [kv.CompactionRequest, kv.HeaderOnlyResponse],
  "KV/DeleteRange": [kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  "KV/Put": [kv.PutRequest, kv.PutResponse],
  "KV/Range": [kv.RangeRequest, kv.RangeResponse],
  "KV/RangeStream": [kv.RangeRequest, kv.RangeStreamResponse],
  "KV/Txn": [kv.TxnRequest, kv.TxnResponse],
  "Lease/LeaseGrant": [cluster.LeaseGrantRequest, cluster.LeaseGrantResponse],
  "Lease/LeaseKeepAlive": [cluster.LeaseKeepAliveRequest, cluster.LeaseKeepAliveResponse],
  "Lease/LeaseLeases": [kv.EmptyMessage, cluster.LeaseLeasesResponse],
  "Lease/LeaseRevoke": [cluster.LeaseRevokeRequest, kv.HeaderOnlyResponse],
  "Lease/LeaseTimeToLive": [cluster.LeaseTimeToLiveRequest, cluster.LeaseTimeToLiveResponse],
  "Lock/Lock": [cluster.LockRequest, cluster.LockResponse],
  "Lock/Unlock": [cluster.UnlockRequest, kv.HeaderOnlyResponse],
  "Maintenance/Defragment": [kv.EmptyMessage, kv.HeaderOnlyResponse],
  "Maintenance/HashKV": [cluster.HashKVRequest, cluster.HashKVResponse],
  "Maintenance/MoveLeader": [cluster.MoveLeaderRequest, kv.HeaderOnlyResponse],
  "Maintenance/Snapshot": [kv.EmptyMessage, cluster.SnapshotResponse],
  "Maintenance/Status": [kv.EmptyMessage, cluster.StatusResponse],
  "Watch/Watch": [kv.WatchRequest, kv.WatchResponse],
} as const;

export type Method = keyof typeof methods;

/** The name of a method with the package of its service. */
export function pathOf(method: Method): string {
  const protoPackage = { Lock: "v3lockpb", Election: "v3electionpb" }[method.split("/")[0]] ?? "etcdserverpb";
  return `${protoPackage}.${method}`;
}
