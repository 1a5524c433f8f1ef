/**
 * Raises the feature level, after which the log may hold entries that older builds cannot read. The level rises only
 * when a request needs it and every member supports it, so nodes can be rolled back until then.
 */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import { isRecord } from "../../lib/json.ts";
import { levelKnown, readResult, writeLevel } from "../../wire/mod.ts";
import { ownCaller } from "../access/access.ts";
import { auditChange } from "../access/audit.ts";
import { type Call, inCluster, newestRevision, submitHere } from "../call.ts";
import { groupZero } from "../group.ts";
import { operation, requireLeader } from "../operation.ts";
import { type MemberStatus, statusOfMembers } from "./member_statuses.ts";

const action = "set the feature level";

/**
 * Resolves once the cluster has agreed on `level` and this node has applied that. Works on any node and in any space.
 * Authorize the request that needs the level first. Rejects with UPGRADE_NEEDED if a member is too old or is down.
 */
export async function agreeOnLevel(call: Call, level: number): Promise<void> {
  const { node, access } = call.context;
  if (node.view(groupZero).level >= level) return;
  if (level > levelKnown) throw invalidRequest(action, `this build supports only feature level ${levelKnown}`);
  const own = { ...inCluster(call), caller: ownCaller };
  if (node.view(groupZero).role !== "leader") await newestRevision(own); // waits for a leader
  if (node.view(groupZero).level >= level) return;
  try {
    await raiseLevel(own, level);
  } catch (error) {
    // An older leader rejects the route or the level. Name the members that need the upgrade instead.
    if (error instanceof ProaError && error.code === "INVALID_REQUEST") await refuseOldMembers(own, level);
    throw error;
  }
  auditChange(access.audit, call.caller, { event: "level", level });
  await newestRevision(own);
}

const raiseLevel = operation<number, unknown>({
  action,
  need: "root",
  forward: (level) => ({ path: "/v1/level", body: { level } }),
  async run(call, level) {
    requireLeader(call);
    await refuseOldMembers(call, level);
    const writer = new ByteWriter(16);
    writeLevel(writer, level);
    await submitHere(call, writer.peek(), readResult);
  },
});

async function refuseOldMembers(call: Call, level: number): Promise<void> {
  const lacking = (await statusOfMembers(call)).filter(({ status }) => {
    const levels = status?.["level"];
    return !isRecord(levels) || Number(levels["known"]) < level;
  });
  if (lacking.length === 0) return;
  const old = lacking.filter(({ status }) => status !== null);
  const isOne = lacking.length === 1;
  const why =
    old.length > 0
      ? `${namesOf(old)} an older build, which could not read the log from then on`
      : `${isOne ? "node" : "nodes"} ${lacking.map(({ id }) => id).join(", ")} ${isOne ? "does" : "do"} not respond, and may run an older build`;
  const first = old.length > 0 ? "upgrade all members" : "start all members";
  throw new ProaError("UPGRADE_NEEDED", `Cannot continue: ${why}`, {
    hint: `${first} first, or remove those that are gone: proa cluster status`,
    passing: old.length === 0,
  });
}

function namesOf(old: readonly MemberStatus[]): string {
  const names = old.map(({ id, status }) => `${id} (${String(status?.["version"])})`).join(", ");
  return old.length === 1 ? `node ${names} runs` : `nodes ${names} run`;
}
