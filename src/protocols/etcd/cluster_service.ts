/** The Cluster service of etcd: the members, and how they change. */
import { ProaError } from "../../lib/errors.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import type { MembershipRequest } from "../../node/mod.ts";
import { changeMembers } from "../../service/cluster/members.ts";
import { newestRevision } from "./commands.ts";
import { clusterCallOf, type EtcdContext, headerOf } from "./context.ts";
import { EtcdError, etcdError, type EtcdErrorName } from "./errors.ts";
import type { Members } from "./members.ts";
import {
  MemberAddRequest,
  MemberAddResponse,
  MemberListRequest,
  MemberListResponse,
  MemberPromoteRequest,
  MemberPromoteResponse,
  MemberRemoveRequest,
  MemberRemoveResponse,
  MemberUpdateRequest,
  MemberUpdateResponse,
} from "./proto/cluster_messages.ts";
import type { Id } from "./proto/schema.ts";
import { type Rpc, unary } from "./rpc.ts";

/** The service port of a node is so far above its replicate port, unless it is told otherwise. */
const servicePortDistance = 1000;
const idMax = 0xffff_ffff;
/** Members have nothing to do with the revision of a store, so that their answers name none. */
const noRevision = 0;

export function clusterService(members: Members): readonly Rpc[] {
  const change = async (
    context: EtcdContext,
    request: MembershipRequest,
  ): Promise<{
    readonly header: ReturnType<typeof headerOf>;
    readonly members: Awaited<ReturnType<Members["list"]>>;
  }> => {
    try {
      await changeMembers(clusterCallOf(context), { request, plan: false });
    } catch (error) {
      throw errorOf(error, request);
    }
    return { header: headerOf(context, noRevision), members: await members.list() };
  };
  return [
    unary(
      ["/etcdserverpb.Cluster/MemberList", "/v3/cluster/member/list"],
      MemberListRequest,
      MemberListResponse,
      async ({ linearizable }, { context }) => {
        if (linearizable) await newestRevision(context.store); // shows that this node still belongs to them
        return { header: headerOf(context, noRevision), members: await members.list() };
      },
    ),
    unary(
      ["/etcdserverpb.Cluster/MemberAdd", "/v3/cluster/member/add"],
      MemberAddRequest,
      MemberAddResponse,
      async ({ peerURLs }, { context }) => {
        const server = serverOf(context, peerURLs);
        const answer = await change(context, { kind: "add", server });
        return { ...answer, member: answer.members.find(({ ID }) => ID === server.id) ?? null };
      },
    ),
    unary(
      ["/etcdserverpb.Cluster/MemberRemove", "/v3/cluster/member/remove"],
      MemberRemoveRequest,
      MemberRemoveResponse,
      async ({ ID }, { context }) => {
        try {
          return await change(context, { kind: "remove", id: memberId(ID) });
        } catch (error) {
          const isMember = (await members.list()).some((member) => member.ID === ID);
          throw error instanceof EtcdError && !isMember ? etcdError("memberNotFound") : error;
        }
      },
    ),
    unary(
      ["/etcdserverpb.Cluster/MemberPromote", "/v3/cluster/member/promote"],
      MemberPromoteRequest,
      MemberPromoteResponse,
      async ({ ID }, { context }) => {
        const member = (await members.list()).find((other) => other.ID === ID);
        if (member?.isLearner === false) throw etcdError("memberNotLearner");
        return change(context, { kind: "promote", id: memberId(ID) });
      },
    ),
    unary(
      ["/etcdserverpb.Cluster/MemberUpdate", "/v3/cluster/member/update"],
      MemberUpdateRequest,
      MemberUpdateResponse,
      async ({ ID, peerURLs }, { context }) => {
        const list = await members.list();
        const member = list.find((other) => other.ID === ID);
        if (member === undefined) throw etcdError("memberNotFound");
        if (peerURLs.join() !== member.peerURLs.join()) throw movesByRestart();
        return { header: headerOf(context, noRevision), members: list };
      },
    ),
  ];
}

function memberId(id: Id): number {
  if (typeof id === "number" && id > 0 && id <= idMax) return id;
  throw etcdError("memberNotFound");
}

/** A node for the first of the addresses, with the next id that was never used. */
function serverOf(
  { service: { node } }: EtcdContext,
  peerURLs: readonly string[],
): { readonly id: number; readonly replicate: string; readonly service: string } {
  const [, host = "", port = ""] = /^https?:\/\/([^/]+):(\d{1,5})\/?$/.exec(peerURLs[0] ?? "") ?? [];
  if (host === "") throw etcdError("memberBadUrls");
  const { retired } = node.status(0).members;
  const id = Math.max(0, ...node.servers.map((server) => server.id), ...retired) + 1;
  return { id, replicate: `${host}:${port}`, service: `${host}:${Number(port) + servicePortDistance}` };
}

function movesByRestart(): EtcdError {
  const reason = "a member moves when it is started with its new address in --servers";
  return new EtcdError(grpcCodes.failedPrecondition, `etcdserver: ${reason}`);
}

function errorOf(error: unknown, request: MembershipRequest): unknown {
  if (!(error instanceof ProaError)) return error;
  const isPromotion = request.kind === "promote";
  const names: Partial<Record<ProaError["code"], EtcdErrorName>> = {
    NOT_FOUND: "memberNotFound",
    NOT_CAUGHT_UP: "learnerNotReady",
    MEMBERSHIP_BUSY: "unhealthy",
    INVALID_REQUEST: "memberBadUrls",
    MEMBERSHIP_REFUSED: /address/.test(error.message)
      ? "peerUrlExists"
      : isPromotion
        ? "memberNotLearner"
        : "notEnoughMembers",
  };
  const name = names[error.code];
  return name === undefined ? error : etcdError(name);
}
