/** The Election service of etcd. It interoperates with clients that run elections directly on keys. */
import { detach } from "../../net/http/failure_boundary.ts";
import { successor } from "../../lib/key_order.ts";
import { readTxnResult, writeDelete, writePut, writeTxn } from "../../wire/mod.ts";
import { done, written } from "./commands.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { EtcdError, statusOfFailure } from "./errors.ts";
import { keyValueOf, leaseOf, noBytes } from "./key_values.ts";
import { sessionExpired } from "./lock_service.ts";
import {
  CampaignRequest,
  CampaignResponse,
  type LeaderKey,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ProclaimResponse,
  ResignRequest,
  ResignResponse,
} from "./proto/cluster_messages.ts";
import type { KeyValue } from "./proto/kv_messages.ts";
import type { MessageOf } from "./proto/schema.ts";
import { keepKnown } from "./permission.ts";
import { contenders, enqueue, passedOn, Presence, queueCall, queueOf, waitForTurn } from "./queue_keys.ts";
import { type Rpc, type Sink, streaming } from "./rpc.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { resolveLeaseIds } from "./lease_ids.ts";

export function electionService(): readonly Rpc[] {
  return [
    queueCall(
      ["/v3electionpb.Election/Campaign", "/v3/election/campaign"],
      CampaignRequest,
      CampaignResponse,
      async ({ name, lease, value }, { context, onGone }) => {
        const presence = new Presence();
        onGone(presence.leave);
        const place = await enqueue(context, name, { lease, value });
        const leader = { name, key: place.key, rev: place.revision, lease: place.lease };
        if (place.valueBefore !== null && Buffer.compare(place.valueBefore, value) !== 0)
          await writeAsLeader(context, leader, value);
        if (!(await waitForTurn(context, name, { place, presence }))) throw sessionExpired();
        return { header: headerOf(context, place.storeRevision), leader };
      },
    ),
    queueCall(
      ["/v3electionpb.Election/Proclaim", "/v3/election/proclaim"],
      ProclaimRequest,
      ProclaimResponse,
      async ({ leader, value }, { context }) => {
        const revision = await writeAsLeader(context, given(leader), value);
        if (revision === null) throw electionError("not leader");
        return { header: headerOf(context, revision) };
      },
    ),
    queueCall(
      ["/v3electionpb.Election/Leader", "/v3/election/leader"],
      LeaderRequest,
      LeaderResponse,
      async ({ name }, { context }) => {
        const { queue, revision } = await contenders(context.store, name);
        if (queue[0] === undefined) throw electionError("no leader");
        await resolveLeaseIds(context, [queue[0]]);
        return { header: headerOf(context, revision), kv: queue[0] };
      },
    ),
    queueCall(
      ["/v3electionpb.Election/Resign", "/v3/election/resign"],
      ResignRequest,
      ResignResponse,
      async ({ leader }, { context }) => {
        const revision = await writeAsLeader(context, given(leader), null);
        return { header: headerOf(context, revision ?? undefined) };
      },
    ),
    streaming(
      ["/v3electionpb.Election/Observe", "/v3/election/observe"],
      LeaderRequest,
      LeaderResponse,
      ({ context }, sink) => {
        const presence = new Presence();
        return {
          message: ({ name }) => detach(observe(context, name, { sink, presence })),
          ended: () => undefined,
          cancelled: presence.leave,
        };
      },
    ),
  ];
}

function given(leader: LeaderKey | null): LeaderKey {
  if (leader !== null) return leader;
  throw new EtcdError(grpcCodes.unknown, '"leader" field must be provided');
}

function electionError(reason: string): EtcdError {
  return new EtcdError(grpcCodes.unknown, `election: ${reason}`);
}

/** Updates or deletes a candidate's key, unless the key was deleted or recreated. Returns the revision, or null. */
async function writeAsLeader(
  { store }: EtcdContext,
  { key, rev, lease }: LeaderKey,
  value: Uint8Array | null,
): Promise<number | null> {
  const then = written((writer) => {
    if (value === null) writeDelete(writer, { key, ifRevision: null });
    else writePut(writer, { key, value, lease: leaseOf(lease), ifRevision: null });
  });
  const compare = [{ key, target: "create_revision", relation: "=", operand: Math.max(0, rev) }] as const;
  const result = done(await store.run((writer) => writeTxn(writer, { compare, then, else: noBytes })));
  return readTxnResult(result.body ?? noBytes).succeeded ? result.revision : null;
}

type LeaderSink = Sink<Partial<MessageOf<typeof LeaderResponse>>>;

/** Streams each leader and each value that it proclaims, starting with the current value. */
async function observe(
  context: EtcdContext,
  name: Uint8Array,
  { sink, presence }: { readonly sink: LeaderSink; readonly presence: Presence },
): Promise<void> {
  const send = async (kv: KeyValue, revision: number): Promise<void> => {
    await resolveLeaseIds(context, [kv]);
    sink.send({ header: headerOf(context, revision), kv });
  };
  try {
    while (!presence.isGone) {
      const { queue, revision } = await contenders(context.store, name);
      keepKnown(context);
      const [leader] = queue;
      if (leader === undefined) {
        await presence.changes(context, queueOf(name), revision);
        continue;
      }
      await send(leader, revision);
      await follow(context, leader.key, { from: revision, presence, send });
    }
  } catch (error) {
    sink.end(statusOfFailure(passedOn(error, context), context.user));
  }
}

/** Streams a leader's proclamations until its key is deleted. */
async function follow(
  context: EtcdContext,
  key: Uint8Array,
  options: {
    readonly from: number;
    readonly presence: Presence;
    readonly send: (kv: KeyValue, revision: number) => Promise<void>;
  },
): Promise<void> {
  const { presence, send } = options;
  for (let revision = options.from; !presence.isGone;) {
    const answer = await presence.changes(context, { start: key, end: successor(key) }, revision);
    for (const { state } of answer?.changes ?? []) {
      if (state.version === 0) return;
      await send(keyValueOf(key, state), state.modRevision);
    }
    if (answer !== null) revision = answer.next.revision - 1;
  }
}
