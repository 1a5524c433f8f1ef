/** `proa cluster status`. */
import { clientOf } from "../../client/client.ts";
import { assessHealth, verdictText } from "../../../src/api/cluster_view.ts";
import type { ClusterView, Health, NodeRow, Survey } from "../../../src/api/cluster_view.ts";
import type { Context } from "../../context.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { jsonLine, out, stdoutIsTerminal, type Output, type Style } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import { noReportError, survey } from "../../client/survey.ts";
import { numberOrDash, rightAligned, table } from "../../output/table.ts";
import type { RequestOf } from "../index.ts";
import { sleep } from "../../../src/lib/async/sleep.ts";
import { isShortTimeout } from "../../../src/client/call_errors.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { byCause, inactiveSettingsOf, inactiveText } from "../../../src/api/status_notes.ts";
import { cachedScrubsText, lastScrubsText } from "../../../src/api/scrub_text.ts";

export async function status(request: RequestOf<"cluster status">, context: Context): Promise<void> {
  if (request.watch !== undefined) {
    if (request.check) throw usageError("cluster status", "--check and --watch are mutually exclusive");
    return watch(request.watch, context);
  }
  const surveyResult = await surveyCluster(context);
  const { view, authority } = assessHealth(surveyResult, context.globals.space ?? undefined);
  if (view.health === "unreachable") throw unreachableError(surveyResult, request.check);
  context.output.result(view, () => statusText(view, context.output, authority?.members.learners));
  printNotes(view, context.output);
  const cachedScrubs = cachedScrubsText(view.nodes);
  if (cachedScrubs !== null) context.output.note(`note: ${cachedScrubs}`);
  if (isShortTimeout(context.globals.timeoutMs) && surveyResult.silent.some(({ cause }) => cause === "timeout"))
    context.output.note("the timeout was too short to get a response from every node");
  if (request.check && view.health !== "healthy") {
    throw new ProaError("CHECK_FAILED", verdictText(view), {
      hint: ["run ", proa`doctor`, " for causes and fixes"],
    });
  }
}

/** On stderr, because scripts take each further line of stdout for a node. */
function printNotes({ notes = [] }: ClusterView, output: Output): void {
  for (const note of notes) output.note(`note: ${note}`);
}

/** Says which of the settings `names` cannot act in the selected space. */
export async function noteInactiveSettings(names: readonly string[], context: Context): Promise<void> {
  if (names.length === 0 || context.output.mode !== "table") return;
  const { reports } = await surveyCluster(context).catch((error: unknown) => {
    if (error instanceof ProaError) return { reports: [] }; // the change has succeeded
    throw error;
  });
  const space = context.globals.space ?? "default";
  const inactive = inactiveSettingsOf(reports).filter((each) => each.space === space && names.includes(each.name));
  for (const group of byCause(inactive)) context.output.note(`note: ${inactiveText(group)}`);
}

/** The human-readable status: one line for the cluster, one per node, and one per problem. */
export function statusText(
  view: ClusterView,
  output: Pick<Output, "paint">,
  learners: readonly number[] = [],
  isTerminal = stdoutIsTerminal(),
): string {
  const head = [
    `CLUSTER ${view.cluster ?? "–"}`,
    ...(view.space === "default" ? [] : [`space ${view.space}`]),
    `term ${view.term}`,
    `leader ${view.leader ?? "–"}`,
    // Scripts may parse the short form, which readers mistake for the number of voters that are up.
    isTerminal
      ? `${view.voters_active} of ${view.voters} voters up, ${view.quorum} needed`
      : `quorum ${view.quorum}/${view.voters}`,
    output.paint(styleOfHealth[view.health], humanize(view.health)),
  ].join("   ");
  const columns = ["NODE", "ROLE", "CLIENT", ...rightAligned("MATCH", "APPLIED", "LAG"), "RTT", "STATE"];
  const problems = view.problems.map((problem) => `${output.paint("red", "!")} ${problem}\n`).join("");
  const scrubs = isTerminal ? lastScrubsText(view.nodes, Date.now()) : null; // scripts take each further line for a node
  return `${head}\n${table(
    columns,
    // Scripts read the Raft role, which is `follower` for a learner too.
    view.nodes.map((node) => cellsOf(isTerminal ? { ...node, role: roleText(node, learners) } : node, output)),
  )}${scrubs === null ? "" : `${output.paint("dim", scrubs)}\n`}${problems}`;
}

function roleText({ id, role }: NodeRow, learners: readonly number[]): NodeRow["role"] {
  return learners.includes(id) ? "learner" : role === "preCandidate" ? "pre-candidate" : role;
}

/** Refreshes the status until the process is interrupted. */
async function watch(intervalMs: number, context: Context): Promise<never> {
  const redraws = context.output.mode === "table" && stdoutIsTerminal();
  for (;;) {
    const startedAt = performance.now();
    const surveyResult = await surveyCluster(context);
    const { view: seen, authority } = assessHealth(surveyResult, context.globals.space ?? undefined);
    // Without a response there is no node to which a refused certificate could be attributed.
    const refusals = surveyResult.silent.flatMap(({ rejection }) => rejection?.message ?? []);
    const view = seen.health === "unreachable" ? { ...seen, problems: [...seen.problems, ...refusals] } : seen;
    if (context.output.mode === "table") {
      const text = statusText(view, context.output, authority?.members.learners);
      out(redraws ? `${clearScreen}${text}` : `${text}\n`);
      if (redraws) printNotes(view, context.output);
    } else out(jsonLine(view));
    await sleep(Math.max(0, intervalMs - (performance.now() - startedAt)));
  }
}

/** Moves the cursor to the top left and clears what is below it. */
const clearScreen = "\u001b[H\u001b[2J";

/** The time that one refresh may take beyond the timeout for the nodes. Milliseconds. */
const refreshTimeoutMs = 5000;

function surveyCluster(context: Context): Promise<Survey> {
  const endpoints = endpointsOf(context);
  const deadline = performance.now() + (context.globals.timeoutMs ?? refreshTimeoutMs);
  return survey(clientOf(context, { deadline }), endpoints);
}

function cellsOf(node: NodeRow, output: Pick<Output, "paint">): readonly string[] {
  return [
    String(node.id),
    node.role ?? "–",
    node.service,
    numberOrDash(node.match),
    numberOrDash(node.applied),
    numberOrDash(node.lag),
    node.rtt_ms === null ? "–" : `${node.rtt_ms.toFixed(1)}ms`,
    node.state === "ok"
      ? "ok"
      : output.paint(
          ["catching_up", "snapshot", "replicating", "joining"].includes(node.state) ? "yellow" : "red",
          humanize(node.state),
        ),
  ];
}

const styleOfHealth: Readonly<Record<Health, Style>> = {
  healthy: "green",
  degraded: "yellow",
  read_only: "red",
  no_leader: "red",
  no_quorum: "red",
  conflict: "red",
  unreachable: "red",
};

function humanize(name: string): string {
  return name.replaceAll("_", " ");
}

function unreachableError({ silent }: Survey, check: boolean): ProaError {
  return noReportError("reach the cluster", silent).with(check ? { code: "CHECK_FAILED" } : {});
}
