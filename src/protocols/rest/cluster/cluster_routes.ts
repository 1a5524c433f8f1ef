/** The routes that show and change the cluster: members, leadership, the feature level, compaction, files and backups. */
import { routeHandlers } from "../request/handlers.ts";
import { afterChange, authorize } from "../../../service/call.ts";
import { groupZero } from "../../../service/group.ts";
import { otherEndpoints, removedReason } from "../../../service/errors.ts";
import { ProaError } from "../../../lib/errors.ts";
import { ownSpaceVoters } from "../../../service/spaces/space_voters.ts";
import { memberNameOf } from "../../../service/cluster/member_record.ts";
import { changeMembers, type MemberChange } from "../../../service/cluster/members.ts";
import { transferLeadership } from "../../../service/cluster/leadership.ts";
import { eraseDeleted, scrubNodes } from "../../../service/cluster/file_tasks.ts";
import { compactHistory } from "../../../service/keys/compaction.ts";
import { digestPage } from "../../../service/keys/digest.ts";
import { agreeOnLevel } from "../../../service/cluster/level.ts";
import { backupStatus } from "../../../service/backup/schedule.ts";
import type { Json } from "../../../api/types.ts";
import { ownCaller } from "../../../service/access/access.ts";
import { guardRotation } from "../../../service/join/guarded_rotation.ts";
import { authorityIn } from "../../../service/join/join_records.ts";

export const clusterHandlers = routeHandlers({
  /** The members as this node knows them. A removed node refuses, because its view is outdated. */
  async "GET /v1/members"(exchange, { query }) {
    const { node } = exchange.context;
    const withSpaces = query.spaces === "led";
    if (withSpaces) await authorize(exchange, "root");
    const { members, servers, leader, removed } = node.status(groupZero);
    if (removed) {
      const hint = `ask ${otherEndpoints(node).join(",")}`;
      throw new ProaError("REMOVED", `Cannot show the members: ${removedReason}`, { hint });
    }
    const ledSpaces = withSpaces ? [...(await ownSpaceVoters(node))] : undefined;
    const spaces = ledSpaces?.map(([group, voters]) => ({ id: group, voters }));
    const named = servers.map((server) => ({ ...server, name: memberNameOf(node, server.id) }));
    return { leader, ...members, servers: named, spaces };
  },
  async "POST /v1/members"(exchange, { body }) {
    const isOwnMove =
      "move" in body && body.move.id === exchange.context.access.guard.awaitedMember(exchange.caller.credentials);
    const result = await changeMembers(isOwnMove ? { ...exchange, caller: ownCaller } : exchange, memberChangeOf(body));
    const countOf = ({ voters, learners }: typeof result.after): number => voters.length + learners.length;
    const hasShrunk = result.changed && countOf(result.after) < countOf(result.before);
    const isExposed = hasShrunk && authorityIn(exchange.context.node.records) !== null;
    return isExposed ? { ...result, needs_ca_rotation: true } : result;
  },
  "POST /v1/leader/transfer": (exchange, { body }) => transferLeadership(exchange, body.to ?? null),
  "POST /v1/compact": (exchange, { body }) => compactHistory(exchange, body.revision),
  "POST /v1/erase": (exchange, { body }) => eraseDeleted(exchange, body),
  "GET /v1/digest": (exchange, { query }) => digestPage(exchange, query),
  "POST /v1/scrub": (exchange, { body }) => scrubNodes(exchange, body),
  async "POST /v1/level"(exchange, { body: { level } }) {
    await agreeOnLevel(exchange, level);
    await afterChange(guardRotation(exchange));
    return { agreed: Math.max(level, exchange.context.node.view(groupZero).level) };
  },
  "GET /v1/backup": ({ context }) => backupStatus(context.node, context.platform.wallTime()),
});

export function memberChangeOf({ plan = false, ...body }: Json<"memberChange">): MemberChange {
  if ("add" in body) return { plan, request: { kind: "add", server: body.add } };
  if ("move" in body) return { plan, request: { kind: "move", server: body.move } };
  if ("promote" in body) return { plan, request: { kind: "promote", id: body.promote } };
  if ("remove" in body) return { plan, request: { kind: "remove", id: body.remove } };
  return { plan, request: { kind: "set", voters: [...new Set(body.set)] } };
}
