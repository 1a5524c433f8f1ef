/** The subcommands of `proa wait`, which poll the cluster. */
import { clientOf, adminOf } from "../../client/client.ts";
import { attemptsOf, assessHealth, hasQuorumSupport, roleLines } from "../../../src/api/cluster_view.ts";
import { attemptOf } from "../../../src/api/endpoints.ts";
import type { Context } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { survey } from "../../client/survey.ts";
import type { RequestOf } from "../index.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { isRecord, parseJson } from "../../../src/lib/json.ts";
import { type Attempt, attemptText, proa, ProaError } from "../../../src/lib/errors.ts";
import { requestOf } from "../../../src/api/build_request.ts";

export async function waitForLeader(_request: unknown, context: Context): Promise<void> {
  const client = clientOf(context);
  const found = await poll(context, "a leader", async () => {
    const { reports, silent } = await survey(client, endpointsOf(context));
    const { leader } = assessHealth({ reports, silent });
    if (leader !== null && hasQuorumSupport(leader, reports))
      return { done: { leader: leader.node_id, term: leader.term } };
    return { seen: roleLines(reports), attempts: attemptsOf(silent) };
  });
  context.output.confirmation(found, `leader ${found.leader}, term ${found.term}`);
}

export async function waitUntilReady(_request: unknown, context: Context): Promise<void> {
  const client = clientOf(context);
  const found = await poll(context, "a node that is ready", async () => {
    const results = await client.queryEach(endpointsOf(context), requestOf("GET /readyz", {}), readyTimeoutMs);
    const ready = results.find((result) => result.kind === "answered" && result.response.status === 200);
    if (ready !== undefined) return { done: { ready: true, endpoint: ready.endpoint } };
    const attempts = results.map(({ endpoint, ...result }) =>
      attemptOf(
        endpoint,
        result.kind === "failed" ? result : { cause: "rejected", reason: reasonsOf(result.response.body) },
      ),
    );
    return { seen: [], attempts };
  });
  context.output.confirmation(found, `ready ${found.endpoint}`);
}

export async function waitForMembers({ ids: wanted }: RequestOf<"wait members">, context: Context): Promise<void> {
  const client = clientOf(context);
  const found = await poll(context, `the voters ${wanted.join(",")}`, async () => {
    // A name or host matches only once its node has joined.
    const ids = await adminOf(context)
      .idsOf(wanted)
      .catch((error: unknown) => {
        // A refused certificate may be replaced during the wait.
        if (error instanceof ProaError && (error.exit !== 8 || isUntrusted(error))) return error;
        throw error;
      });
    if (ids instanceof ProaError) return { seen: ids.exit === 8 ? [] : [ids.message], attempts: ids.attempts };
    const { reports, silent } = await survey(client, endpointsOf(context));
    const { leader } = assessHealth({ reports, silent });
    const { voters, outgoing } = leader?.members ?? { voters: [], outgoing: [] };
    if (outgoing.length === 0 && voters.join() === ids.join()) return { done: { voters } };
    const seen =
      leader === null
        ? []
        : [`node ${leader.node_id} leads ${voters.join(",")}, leaving ${outgoing.join(",") || "none"}`];
    return { seen, attempts: attemptsOf(silent) };
  });
  context.output.confirmation(found, `voters ${found.voters.join(",")}`);
}

function isUntrusted({ code, attempts }: ProaError): boolean {
  return code === "TLS_FAILED" && attempts.length > 0;
}

/** The timeout of one readiness check, in milliseconds. */
const readyTimeoutMs = 1000;
/** The polling intervals in milliseconds. They start short, because most waits are short. */
const pollIntervalMs = { first: 20, longest: 250 };

/** The minimum remaining time for another poll, in milliseconds. With less, the nodes could not respond. */
const remainingMsMin = 40;

/** The state of the nodes that responded, and the failures of the other endpoints. */
interface Observation {
  readonly seen: readonly string[];
  readonly attempts: readonly Attempt[];
}

type PollResult<T> = { readonly done: T } | Observation;

/** Polls until the condition holds. Throws WAIT_TIMEOUT at the deadline, with the last observed state. */
async function poll<T>(context: Context, awaited: string, check: () => Promise<PollResult<T>>): Promise<T> {
  let last: Observation | undefined;
  for (let pause = pollIntervalMs.first; ; pause = Math.min(2 * pause, pollIntervalMs.longest)) {
    const result = await check();
    if ("done" in result) return result.done;
    const remainingMs = context.deadline - performance.now();
    if (remainingMs > 0 || last === undefined) last = result; // ignore a poll that the deadline cut short
    if (remainingMs < remainingMsMin) {
      throw new ProaError("WAIT_TIMEOUT", `Timed out waiting for ${awaited}`, {
        hint: ["see ", proa`cluster status`, ", or wait longer with --timeout 1m"],
        attempts: last.attempts,
        tried: [...last.seen, ...last.attempts.map(attemptText)],
      });
    }
    await sleep(Math.min(pause, remainingMs / 2));
  }
}

function reasonsOf(body: Uint8Array): string {
  const json = parseJson(body);
  const reasons = isRecord(json) && Array.isArray(json["reasons"]) ? json["reasons"].map(String) : [];
  return reasons.join(", ") || "not ready";
}
