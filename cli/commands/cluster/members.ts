/** The `proa cluster` commands that list, add, promote and remove members. */
import { clientOf } from "../../client/client.ts";
import { InvalidValueError } from "../../parser/command.ts";
import type { Context } from "../../context.ts";
import { idList } from "../../parser/values.ts";
import { table } from "../../output/table.ts";
import { isRecord, parseJson } from "../../../src/lib/json.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { formatHostPort, parseServers } from "../../../src/api/server_list.ts";

interface PlanOption {
  readonly plan: boolean;
}

/** The response to `GET /v1/members`. */
interface MembersReport {
  readonly leader: number | null;
  readonly voters: readonly number[];
  readonly outgoing: readonly number[];
  readonly learners: readonly number[];
  readonly servers: readonly { readonly id: number; readonly replicate: string; readonly service: string }[];
}

/** A configuration before or after a change. */
interface MemberSet {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

interface Change {
  readonly changed: boolean;
  readonly before: MemberSet;
  readonly after: MemberSet;
}

export async function members(context: Context): Promise<void> {
  const response = await clientOf(context).read({
    method: "GET",
    path: "/v1/members",
    operationName: "show the members",
  });
  const report = parseJson(response.body) as MembersReport; // the response format is a contract
  context.output.result(report, () => membersText(report));
}

function membersText({ leader, voters, outgoing, learners, servers }: MembersReport): string {
  const ids = [...new Set([...voters, ...outgoing, ...learners])].sort((a, b) => a - b);
  const rows = ids.map((id) => {
    const server = servers.find((other) => other.id === id);
    const role = voters.includes(id) ? "voter" : outgoing.includes(id) ? "leaving" : "learner";
    return [String(id), role, server?.replicate ?? "–", server?.service ?? "–", id === leader ? "leader" : ""];
  });
  const columns = [{ title: "NODE" }, { title: "ROLE" }, { title: "REPLICATE" }, { title: "SERVICE" }, { title: "" }];
  return table(columns, rows);
}

export async function add(
  { id, address, service }: { readonly id: number; readonly address: string; readonly service: string | undefined },
  { learner, plan }: PlanOption & { readonly learner: boolean },
  context: Context,
): Promise<void> {
  const [server] = parseServers([String(id), address, ...(service === undefined ? [] : [service])].join(","));
  if (server === undefined) throw new ProaError("INTERNAL", "Expected exactly one address");
  const add = { id, replicate: formatHostPort(server.replicate), service: formatHostPort(server.service) };
  if (await isLearner(id, context)) {
    if (learner || plan)
      return printChange(
        context,
        { changed: false, ...(await currentAsChange(context)) },
        `node ${String(id)} is a learner already`,
      );
  } else {
    const added = await post({ add, plan }, `add node ${String(id)}`, context);
    if (plan) return showPlan(added, context);
    if (learner) return printChange(context, added, `node ${String(id)} added as a learner`);
  }
  const promoted = await post({ promote: id }, `promote node ${String(id)}`, context).catch((error: unknown) => {
    throw error instanceof ProaError && error.applied === "no" ? notPromotedError(id, error) : error;
  });
  printChange(context, promoted, `node ${String(id)} votes   ${changeText(promoted)}`);
}

/** The error for a node that was added as a learner but not promoted. */
function notPromotedError(id: number, { code, message, tried }: ProaError): ProaError {
  const reason = code === "NOT_CAUGHT_UP" ? "it is not up, or has not caught up" : message;
  return new ProaError(code, `Cannot promote learner ${String(id)} yet: ${reason}`, {
    hint: `start it with proa node start --id ${String(id)} --join ENDPOINTS --data DIR, then: proa cluster promote ${String(id)} --timeout 1m`,
    applied: "yes",
    tried,
  });
}

export async function promote(id: number, { plan }: PlanOption, context: Context): Promise<void> {
  const change = await post({ promote: id, plan }, `promote node ${String(id)}`, context);
  if (plan) showPlan(change, context);
  else printChange(context, change, `node ${String(id)} votes   ${changeText(change)}`);
}

export async function remove(id: number, { plan }: PlanOption, context: Context): Promise<void> {
  const change = await post({ remove: id, plan }, `remove node ${String(id)}`, context);
  if (plan) showPlan(change, context);
  else printChange(context, change, `node ${String(id)} removed permanently   ${changeText(change)}`);
}

export async function setVoters(ids: string, { plan }: PlanOption, context: Context): Promise<void> {
  const change = await post({ set: votersIn(ids), plan }, `set the voters ${ids}`, context);
  if (plan) showPlan(change, context);
  else printChange(context, change, changeText(change));
  const { learners } = change.after;
  if (!plan && !change.changed && learners.length > 0)
    context.output.note(`still members, as learners: ${learners.join(",")}; proa cluster remove ID removes one`);
}

function votersIn(ids: string): readonly number[] {
  try {
    return idList(ids);
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error;
    throw new ProaError("USAGE", `Cannot set the voters ${ids}: ${error.message}`, {
      hint: "specify each voter once: proa cluster set 1,2,4",
    });
  }
}

async function isLearner(id: number, context: Context): Promise<boolean> {
  return (await currentAsChange(context)).before.learners.includes(id);
}

async function currentAsChange(context: Context): Promise<Pick<Change, "before" | "after">> {
  const response = await clientOf(context).read({
    method: "GET",
    path: "/v1/members",
    operationName: "look at the members",
  });
  const { voters, learners } = parseJson(response.body) as MembersReport; // the response format is a contract
  return { before: { voters, learners }, after: { voters, learners } };
}

/** The body of `POST /v1/members`. */
interface ChangeRequest {
  readonly add?: object;
  readonly promote?: number;
  readonly remove?: number;
  readonly set?: readonly number[];
  readonly plan?: boolean;
}

/** Changes the members. Succeeds without a change if the voters already match `body`. */
async function post(body: ChangeRequest, operationName: string, context: Context): Promise<Change> {
  try {
    return await postChange(body, operationName, context);
  } catch (error) {
    if (!(error instanceof ProaError) || error.code !== "MEMBERSHIP_REFUSED") throw error;
    const current = await currentAsChange(context).catch(() => null); // the deadline may have passed; keep the original error
    if (current === null) throw error;
    const { voters } = current.before;
    const isDone = body.promote === undefined ? body.set?.join() === voters.join() : voters.includes(body.promote);
    if (!isDone) throw error;
    return { changed: false, ...current };
  }
}

async function postChange(body: ChangeRequest, operationName: string, context: Context): Promise<Change> {
  const response = await clientOf(context).write({
    method: "POST",
    path: "/v1/members",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
    operationName,
  });
  const change = parseJson(response.body);
  if (!isRecord(change))
    throw new ProaError("INTERNAL", `Cannot read the response of ${response.endpoint}`, { applied: "yes" });
  return change as unknown as Change; // the response format is a contract
}

function printChange(context: Context, change: Change, text: string): void {
  context.output.confirmation(change, text);
}

function showPlan(change: Change, context: Context): void {
  context.output.result(change, () => `would change   ${changeText(change)}\n`);
}

/** `voters 1,2,3 → 1,2,3,4   quorum 2/3 → 3/4   learners 4 → none`. */
function changeText({ before, after }: Change): string {
  const ids = (list: readonly number[]): string => (list.length === 0 ? "none" : list.join(","));
  const quorum = ({ voters }: MemberSet): string =>
    `${String(Math.floor(voters.length / 2) + 1)}/${String(voters.length)}`;
  const parts = [`voters ${ids(before.voters)} → ${ids(after.voters)}`, `quorum ${quorum(before)} → ${quorum(after)}`];
  if (ids(before.learners) !== ids(after.learners))
    parts.push(`learners ${ids(before.learners)} → ${ids(after.learners)}`);
  return parts.join("   ");
}
