/**
 * Raises the feature level, after which the log may hold entries that older builds cannot read. The level rises only
 * when a request needs it and every member supports it, so nodes can be rolled back until then.
 */
import { written } from "../../lib/byte_writer.ts";
import { invalidRequest, proa, ProaError } from "../../lib/errors.ts";
import { raisedLevelText, supportedLevel, readResult, writeLevel, featureLevels } from "../../wire/mod.ts";
import { ownCaller } from "../access/access.ts";
import { auditChange } from "../access/audit.ts";
import {
  authorize,
  reauthorize,
  awaitApplied,
  type Call,
  catchUp,
  inDefaultSpace,
  submitHere,
  confirmPolicy,
} from "../call.ts";
import { groupZero } from "../group.ts";
import { operation, requireLeader } from "../operation.ts";
import { type MemberStatus, statusOfMembers } from "./member_statuses.ts";
import { requestOf } from "../../api/build_request.ts";
import { annotationLevelError } from "../../client/call_errors.ts";
import { listText, nodesWith } from "../../lib/phrases.ts";

const action = "set the feature level";

/**
 * Like {@link agreeOnLevel}, for a read or a write. A message is no reason to lose the rollback, so only an operator raises
 * the level to that of annotations. This node may be behind, and catches up before it rejects the request.
 */
export async function reachLevel(call: Call, level: number): Promise<void> {
  if (level !== featureLevels.annotations) return agreeOnLevel(call, level);
  // Another space is served without a leader in `default`, and an apply there must not wait for that leader.
  await (call.context.group === groupZero ? catchUp(call) : confirmPolicy(call));
  const agreed = call.context.node.view(groupZero).level;
  if (agreed < level) throw annotationLevelError(`the cluster is at level ${agreed}`);
}

/**
 * Resolves once the cluster has agreed on `level` and this node has applied that. Works on any node and in any space.
 * Notes a rise in the caller, so that the response reports it.
 * Rejects with UPGRADE_NEEDED if a member is too old or is down.
 */
export async function agreeOnLevel(call: Call, level: number): Promise<void> {
  const { node, access } = call.context;
  if (node.view(groupZero).level >= level) return;
  if (level > supportedLevel) throw invalidRequest(action, `this build supports only feature level ${supportedLevel}`);
  if (node.isEstablishedLeader(groupZero)) await reauthorize(call);
  else await catchUp(call); // also waits for a leader
  await authorize(call, "user");
  if (node.view(groupZero).level >= level) return;
  // Any permitted request may need a level. The node raises it for a user who could not, and does nothing else.
  const isRoot = access.authorizeNeed(call.caller, "root") === null;
  const raiseCall = { ...inDefaultSpace(call), caller: isRoot ? call.caller : ownCaller };
  try {
    await raiseUntilKnown(raiseCall, level);
  } catch (error) {
    if (node.view(groupZero).level >= level) call.caller.raisedLevel = level; // only the response was lost
    // Compatibility (0.2.0): a leader rejects the route or the level. Name the members that need the upgrade instead.
    if (error instanceof ProaError && error.code === "INVALID_REQUEST") await rejectOldMembers(raiseCall, level);
    throw error;
  }
  call.caller.raisedLevel = level;
  auditChange(access.audit, call.caller, { event: "level", level });
  await awaitApplied(raiseCall);
}

/**
 * A second entry with the same level changes nothing, so the next leader can settle an unknown outcome. Elections are
 * common at this point, because the level rises just after a rolling restart.
 */
async function raiseUntilKnown(call: Call, level: number): Promise<void> {
  try {
    await raiseLevel(call, level);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "OUTCOME_UNKNOWN") throw error;
    try {
      await awaitApplied(call);
      if (call.context.node.view(groupZero).level < level) await raiseUntilKnown(call, level);
    } catch (next) {
      throw next instanceof ProaError ? error : next; // a later refusal says nothing about the first attempt
    }
  }
}

const raiseLevel = operation<number, unknown>({
  action,
  need: "root",
  forward: (level) => requestOf("POST /v1/level", { body: { level } }),
  async run(call, level) {
    requireLeader(call);
    await rejectOldMembers(call, level);
    await submitHere(call, written(writeLevel, level), readResult);
    call.context.logger.log("warn", raisedLevelText(level));
  },
});

async function rejectOldMembers(call: Call, level: number): Promise<void> {
  const outdated = (await statusOfMembers(call)).filter(({ status }) => (status?.level?.known ?? 0) < level);
  // The first leader of a new cluster may have raised the level meanwhile.
  if (outdated.length === 0 || call.context.node.view(groupZero).level >= level) return;
  const old = outdated.filter(({ status }) => status !== null);
  const ids = outdated.map(({ id }) => id);
  const reason =
    old.length > 0
      ? `${namesOf(old)} an older build, which could not read the log from then on`
      : `${nodesWith(ids, "does", "do")} not respond, and may run an older build`;
  const first = old.length > 0 ? "upgrade all members" : "start all members";
  throw new ProaError("UPGRADE_NEEDED", `Cannot continue: ${reason}`, {
    hint: [`${first} first, or remove those that are gone: `, proa`cluster status`],
    passing: old.length === 0,
  });
}

function namesOf(old: readonly MemberStatus[]): string {
  const names = listText(old.map(({ id, status }) => `node ${id} (${String(status?.version)})`));
  return `${names} ${old.length === 1 ? "runs" : "run"}`;
}
