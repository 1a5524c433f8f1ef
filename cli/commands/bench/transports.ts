/**
 * Runs `proa bench` for each combination of transport and loss rate, and prints one row for each. Each run has its own
 * cluster. This process relays the peer traffic, and a child process generates the load.
 */
import type { Context } from "../../context.ts";
import { runProa } from "../../../src/host/run_proa.ts";
import { StopCondition } from "../../process/stop_condition.ts";
import { surveyDirectly } from "../../client/survey.ts";
import { rightAligned, table } from "../../output/table.ts";
import { HttpClient } from "../../../src/client/http/client.ts";
import { parseServerError } from "../../../src/client/http/server_error.ts";
import { assert } from "../../../src/lib/assert.ts";
import { ProaError, asProaError } from "../../../src/lib/errors.ts";
import type { TransportKind } from "../../../src/demo/cluster_file.ts";
import { TemporaryCluster } from "../../process/temporary_cluster.ts";
import type { BenchRequest } from "./plan.ts";
import { groupDigits, timeText, type BenchJson } from "./report.ts";

/** One row of the result. Its JSON form is stable. */
export interface TransportRow extends BenchJson {
  readonly transport: TransportKind;
  /** The packet loss in each direction; null without relays. */
  readonly loss_percent: number | null;
  /** Terms that began while it was measured. */
  readonly elections: number;
}

/** How many milliseconds the nodes may take to report their term. */
const surveyTimeoutMs = 2000;

/** The error of a failed row is thrown after the table is printed. */
export async function runTransports(request: BenchRequest, context: Context): Promise<void> {
  const end = new StopCondition(context);
  const rows: TransportRow[] = [];
  const failures: ProaError[] = [];
  for (const lossPercent of request.loss ?? [null]) {
    for (const transport of request.transport ?? ["tcp"]) {
      if (end.isReached()) continue;
      const { row, failure } = await runRow(request, { transport, lossPercent }, { context, end });
      if (row !== null) rows.push(row);
      if (failure !== null) failures.push(failure);
    }
  }
  context.output.result(rows, () => rowsText(request.op, rows));
  end.exitIfSignalled();
  const [failure] = failures;
  if (failure !== undefined) throw failure;
}

interface NetworkVariant {
  readonly transport: TransportKind;
  readonly lossPercent: number | null;
}

interface RowResult {
  readonly row: TransportRow | null;
  readonly failure: ProaError | null;
}

async function runRow(
  request: BenchRequest,
  { transport, lossPercent }: NetworkVariant,
  { context, end }: { readonly context: Context; readonly end: StopCondition },
): Promise<RowResult> {
  const { local } = request;
  assert(local !== undefined, "transports to compare, and no local cluster");
  const cluster = await TemporaryCluster.plan(context.runtime, { command: "bench", nodes: local, transport });
  try {
    context.output.note(
      `${transport}${lossPercent === null ? "" : `, ${lossPercent} % loss`}: starting ${local} nodes`,
    );
    const lossRate = lossPercent === null ? null : lossPercent / 100;
    // A failure is returned, so that the rows before it are still printed.
    const failed = await end.before(cluster.startAll(lossRate).catch(asProaError));
    if (failed instanceof ProaError) return { row: null, failure: failed };
    if (end.isReached()) return { row: null, failure: null };
    const before = await highestTerm(cluster.endpoints);
    const { report, failure } = await measureInChild(cluster.endpoints, request, { context, end });
    if (report === null) return { row: null, failure };
    const elections = (await highestTerm(cluster.endpoints)) - before;
    const row = { transport, loss_percent: lossPercent, elections, ...report };
    context.output.note(rowsText(request.op, [row]).split("\n")[1] ?? "");
    return { row, failure };
  } finally {
    await cluster.remove();
  }
}

/** Measures in a child process, so that the load does not slow the relays. */
async function measureInChild(
  endpoints: readonly string[],
  request: BenchRequest,
  { context, end }: { readonly context: Context; readonly end: StopCondition },
): Promise<{ readonly report: BenchJson | null; readonly failure: ProaError | null }> {
  const args = ["bench", "--json", "--endpoints", endpoints.join(","), ...optionsOf(request)];
  const { stdout, stderr } = await runProa([...context.runtime.self, ...args], end);
  const report = stdout === "" ? null : (JSON.parse(stdout) as BenchJson);
  return { report, failure: end.isReached() ? null : failureOf(stderr) };
}

/** The options for a run against an existing cluster. */
export function optionsOf(request: BenchRequest): readonly string[] {
  const { op, consistency, inFlight, connections, callers, rate, valueSize, keyCount, duration, warmup, check } =
    request;
  return [
    ...["--op", op, "--consistency", consistency, "--connections", String(connections)],
    ...["--value-size", String(valueSize), "--key-count", String(keyCount)],
    ...["--duration", `${duration}ms`, "--warmup", `${warmup}ms`],
    ...(inFlight === undefined ? [] : ["--in-flight", String(inFlight)]),
    ...(callers === undefined ? [] : ["--callers", String(callers)]),
    ...(rate === undefined ? [] : ["--rate", String(rate)]),
    ...(check ? ["--check"] : []),
  ];
}

/** The error that the other process printed; null where it printed none. */
function failureOf(stderr: string): ProaError | null {
  if (stderr === "") return null;
  const error = parseServerError(new TextEncoder().encode(stderr), 500); // it has the same form
  return error ?? new ProaError("INTERNAL", "The benchmark process failed", { hint: stderr.trim() });
}

async function highestTerm(endpoints: readonly string[]): Promise<number> {
  const client = new HttpClient({ endpoints, deadline: performance.now() + surveyTimeoutMs });
  const { reports } = await surveyDirectly(client, endpoints);
  return reports.reduce((term, report) => Math.max(term, report.term), 0);
}

/** The rows as a table. */
export function rowsText(op: BenchRequest["op"], rows: readonly TransportRow[]): string {
  const rateTitle = op === "mixed" ? "OPS/S" : `${op.toUpperCase()}S/S`;
  const columns = ["TRANSPORT", ...rightAligned("LOSS", rateTitle, "P50", "P99", "ELECTIONS")];
  const cells = rows.map(({ transport, loss_percent, ops_per_s, p50_us, p99_us, elections }) => [
    transport,
    loss_percent === null ? "–" : `${loss_percent} %`,
    groupDigits(ops_per_s),
    timeText(p50_us),
    timeText(p99_us),
    String(elections),
  ]);
  return table(columns, cells);
}
