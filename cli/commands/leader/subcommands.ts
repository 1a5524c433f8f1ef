/** The subcommands of `proa leader`. */
import { clientOf, adminOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { attemptsOf, knownLeader, roleLines, type KnownLeader, type Survey } from "../../../src/api/cluster_view.ts";
import { usageError } from "../../parser/usage_error.ts";
import { survey } from "../../client/survey.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { noEndpointError } from "../../../src/client/call_errors.ts";
import { attemptText, proa, ProaError } from "../../../src/lib/errors.ts";
import type { MemberReference } from "../../../src/client/admin.ts";

export interface ShowRequest {
  readonly check: boolean;
  readonly node: MemberReference | undefined;
}

export async function show({ check, node }: ShowRequest, context: Context): Promise<void> {
  if (check) {
    const id = node === undefined ? node : await adminOf(context).idOf(node);
    return (await import("./check.ts")).checkLeader(id, context);
  }
  if (node !== undefined) {
    const hint = `see whether it leads: proa leader show --check --node ${node}`;
    throw usageError("leader show", "--node needs --check", hint);
  }
  const { reports, silent, found } = await pollForLeader(context);
  if (found !== null) {
    context.output.result(found, () => `leader ${found.leader}   term ${found.term}   ${found.service ?? "–"}\n`);
    return;
  }
  const attempts = attemptsOf(silent);
  if (reports.length === 0) throw noEndpointError("show the leader", attempts);
  throw new ProaError("NO_LEADER", "Cannot show the leader: no node knows one", {
    hint: ["wait for it: ", proa`wait leader`],
    attempts,
    tried: [...attempts.map(attemptText), ...roleLines(reports)],
  });
}

export async function transfer(request: { readonly to: MemberReference | undefined }, context: Context): Promise<void> {
  const admin = adminOf(context);
  const target = request.to === undefined ? undefined : await admin.idOf(request.to);
  const result = await admin.transferLeadership(target).catch(async (error: unknown) => {
    const isRejected = error instanceof ProaError && error.code === "TRANSFER_REFUSED";
    const current = isRejected ? knownLeader((await survey(clientOf(context), endpointsOf(context))).reports) : null;
    if (current === null || current.leader !== target) throw error;
    const { leader, term } = current; // the target is already the leader
    return { from: leader, to: leader, term_before: term, term, elapsed_ms: 0 };
  });
  const { from, to, term_before: before, term, elapsed_ms: elapsed } = result;
  context.output.confirmation(
    result,
    from === to
      ? `leader ${to} already, term ${term}`
      : `leader ${from} → ${to}, term ${before} → ${term}, ${Math.round(elapsed)} ms`,
  );
}

/** The polling interval, and the minimum remaining time for another poll. Milliseconds. */
const pollIntervalMs = 100;

/** Polls until a node knows a leader, because elections are brief. Gives up at once if no node responds. */
async function pollForLeader(context: Context): Promise<Survey & { readonly found: KnownLeader | null }> {
  const client = clientOf(context);
  for (let last: Survey | null = null; ;) {
    const surveyResult = await survey(client, endpointsOf(context));
    const found = knownLeader(surveyResult.reports);
    const remainingMs = context.deadline - performance.now();
    if (found !== null || surveyResult.reports.length === 0 || remainingMs < 2 * pollIntervalMs)
      return { ...(surveyResult.reports.length === 0 && last !== null ? last : surveyResult), found };
    last = surveyResult;
    await sleep(pollIntervalMs);
  }
}
