/** What the services of etcd share: the store, the node, and the header of every answer. */
import type { NodeService } from "../../node/mod.ts";
import type { Caller } from "../../service/access/caller.ts";
import type { Call } from "../../service/call.ts";
import type { ServiceContext } from "../../service/context.ts";
import type { ChangeFeed } from "../../service/watch/change_feed.ts";
import type { FeatureLevel } from "./feature_level.ts";
import type { EtcdSettings } from "./settings.ts";
import type { ResponseHeader } from "./proto/kv_messages.ts";
import type { Id } from "./proto/schema.ts";
import { requestTimeoutMs, type StoreAccess } from "./store_access.ts";

/** Answers once there are changes, or the time is up. Returns how to stop waiting. */
export type Poll = ServiceContext["watches"]["poll"];

export interface EtcdContext {
  /** The client, in whose name all is asked. */
  readonly user: Caller;
  readonly store: StoreAccess;
  /** What the service port serves with, for the space that the call is about. This node may not host that. */
  readonly service: ServiceContext;
  /** The same for what is about the whole cluster: members and users. */
  readonly cluster: ServiceContext;
  /** Waits for changes in the space. */
  readonly poll: Poll;
  /** The change feed of the space. Throws a `ProaError` if this node receives no more changes. */
  readonly feed: () => ChangeFeed;
  readonly settings: EtcdSettings;
  readonly level: FeatureLevel;
  /** The term that this node is in. */
  readonly term: number;
  /** The id of the cluster as etcd has it: the first half of ours. */
  readonly clusterId: Id;
  /** The same for one stream, whose client stays known while it is open: see `keepKnown`. */
  readonly ofStream: () => EtcdContext;
}

/** The header of an answer; without a revision: with that of this node. */
export function headerOf(context: EtcdContext, revision?: number): ResponseHeader {
  const { node, router, group } = context.service;
  const view = router.viewOf(group);
  return {
    cluster_id: context.clusterId,
    member_id: node.id,
    revision: revision ?? Math.max(view.revision, context.store.acknowledged.revision),
    raft_term: view.term,
  };
}

/** The first 16 of the 32 hexadecimal digits. */
export function clusterIdOf(node: NodeService): bigint {
  return BigInt(`0x${node.status(0).cluster_id.slice(0, 16)}`);
}

/** A service call of this client in the space that it addresses. */
export function callOf({ service, user }: EtcdContext, label = "etcd"): Call {
  return { context: service, caller: user, deadline: service.clock.now() + requestTimeoutMs, label };
}

/** A service call about the whole cluster, such as its members or users. */
export function clusterCallOf(context: EtcdContext): Call {
  return { ...callOf(context), context: context.cluster };
}
