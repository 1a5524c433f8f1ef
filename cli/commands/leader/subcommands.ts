/** The subcommands of `proa leader`. */
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { assessHealth, attemptsOf, clusterView, roleLines, type Survey } from "../../../src/api/cluster_view.ts";
import type { NodeReport } from "../../../src/api/node_status.ts";
import { usageError } from "../../parser/usage_error.ts";
import { noReportError, survey } from "../../client/survey.ts";
import type { RequestOf } from "../index.ts";
import { sleep } from "../../../src/lib/async/sleep.ts";
import { attemptText, proa, ProaError } from "../../../src/lib/errors.ts";

export async function show({ check, node }: RequestOf<"leader show">, context: Context): Promise<void> {
  if (check) {
    const id = node === undefined ? node : await adminOf(context).idOf(node);
    return (await import("./check.ts")).checkLeader(id, context);
  }
  if (node !== undefined) {
    const hint = [
      "see whether it leads: ",
      proa`leader show --check --node ${typeof node === "number" ? node : "NODE"}`,
    ];
    throw usageError("leader show", "--node needs --check", hint);
  }
  const { reports, silent, witness } = await pollForLeader(context);
  if (witness !== undefined) {
    const { leader, term, servers } = witness;
    const service = servers.find(({ id }) => id === leader)?.service ?? null;
    return context.output.result(
      { leader, term, service },
      () => `leader ${leader}   term ${term}   ${service ?? "–"}\n`,
    );
  }
  if (reports.length === 0) throw noReportError("show the leader", silent);
  const attempts = attemptsOf(silent);
  throw new ProaError("NO_LEADER", "Cannot show the leader: no node knows one", {
    hint: ["wait for it: ", proa`wait leader`],
    attempts,
    tried: [...attempts.map(attemptText), ...roleLines(reports)],
  });
}

export async function transfer(request: RequestOf<"leader transfer">, context: Context): Promise<void> {
  const admin = adminOf(context);
  const target = request.to === undefined ? undefined : await admin.idOf(request.to);
  const result = await admin.transferLeadership(target).catch(async (error: unknown) => {
    const isRejected = error instanceof ProaError && error.code === "TRANSFER_REFUSED";
    const current = isRejected ? clusterView(await survey(clientOf(context), endpointsOf(context))) : null;
    if (target === undefined || current?.leader !== target) throw error;
    const { term } = current; // the target is already the leader
    return { from: target, to: target, term_before: term, term, elapsed_ms: 0 };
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

/**
 * Polls until there is a leader, because elections are brief. `witness` is the leader itself. Followers still name a
 * leader that has just crashed, so they are believed only if no member can ask it, or at the deadline.
 */
async function pollForLeader(context: Context): Promise<Survey & { readonly witness?: NodeReport | undefined }> {
  const client = clientOf(context);
  for (let last: Survey | null = null; ;) {
    const found = await survey(client, endpointsOf(context));
    if (found.reports.length === 0) return last ?? found;
    const isLast = context.deadline - performance.now() < 2 * pollIntervalMs;
    const [follower] = found.reports.filter(({ leader }) => leader !== null).sort((a, b) => b.term - a.term);
    const witness = assessHealth(found).leader ?? (isLast || found.isRelayed !== true ? follower : undefined);
    if (witness !== undefined || isLast) return { ...found, witness };
    last = found;
    await sleep(pollIntervalMs);
  }
}
