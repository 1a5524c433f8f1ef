/** Runs experiments of `proa lab` in sequence on one cluster, and prints their verdicts. */
import { createInterface } from "node:readline/promises";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import type { Context } from "../../context.ts";
import { eventLine } from "../../output/event_line.ts";
import { jsonLine, out, err } from "../../output/output.ts";
import { RunEnd } from "../../process/run_end.ts";
import type { EventJson } from "../../../src/events/mod.ts";
import { exitOfCode, ProaError } from "../../../src/lib/errors.ts";
import { experiments, experimentsNamed } from "./experiments.ts";
import type { Experiment } from "./experiment.ts";
import { type Audience, Disturbed, FailedCheck, Lab } from "./lab.ts";
import { LabCluster } from "./lab_cluster.ts";

export interface LabRequest {
  readonly names: readonly string[];
  readonly step: boolean;
  readonly keep: boolean;
}

/** The limit of attempts for an experiment that a busy machine makes inconclusive. */
const triesMax = 5;

interface Report {
  readonly name: string;
  readonly title: string;
  readonly passed: boolean;
  readonly verdict: string;
  readonly question: string;
  readonly steps: readonly string[];
  readonly events: readonly EventJson[];
  readonly elapsed_ms: number;
}

export async function runLab(request: LabRequest, context: Context): Promise<void> {
  const chosen = experimentsNamed(request.names);
  const end = new RunEnd(context);
  const cluster = await LabCluster.plan(context, { isKept: request.keep });
  const lab = new Lab(cluster, context);
  let isKept = false;
  try {
    const reports = await end.before(runAll(chosen, { lab, request, context }));
    if (reports === null) {
      if (end.isSignalled) return;
      throw new ProaError("WAIT_TIMEOUT", "The lab timed out (--timeout)");
    }
    isKept = request.keep;
    if (context.output.mode === "json")
      out(
        jsonLine({
          ...(isKept && { directory: cluster.directory }),
          passed: reports.every(({ passed }) => passed),
          experiments: reports,
        }),
      );
    const failed = reports.filter(({ passed }) => !passed);
    if (failed.length === 0) return;
    throw new ProaError(
      "CHECK_FAILED",
      `Cannot confirm ${failed.map(({ name }) => name).join(", ")}: ${failed[0]?.verdict ?? ""}`,
      {
        hint: `run it again and keep the cluster: proa lab run ${failed[0]?.name ?? "all"} --keep`,
        applied: "yes",
      },
    );
  } finally {
    lab.close();
    if (isKept) {
      cluster.leave();
      const dir = `--dir ${quoteWord(cluster.directory)}`;
      context.output.note(
        `the cluster is still running: proa demo status ${dir}\nstop it with: proa demo down --wipe ${dir}`,
      );
    } else await cluster.remove();
    end.exitIfSignalled();
  }
}

interface Room {
  readonly lab: Lab;
  readonly request: LabRequest;
  readonly context: Context;
}

async function runAll(chosen: readonly Experiment[], room: Room): Promise<readonly Report[]> {
  await room.lab.listen();
  const reports: Report[] = [];
  for (const experiment of chosen) {
    const report = await runOne(experiment, room);
    reports.push(report);
    if (room.context.output.mode === "jsonl") out(jsonLine(report));
  }
  return reports;
}

async function runOne(experiment: Experiment, { lab, request, context }: Room): Promise<Report> {
  const { output } = context;
  const { name, title, question } = experiment;
  const tell = (text: string): void => {
    if (output.mode === "table") out(text);
  };
  tell(`${output.paint("bold", `${String(experiments.indexOf(experiment) + 1)}. ${title}`)}\n`);
  for (let tries = 1; ; tries++) {
    const startedAt = performance.now();
    const steps: string[] = [];
    const audience: Audience = {
      step: async (text) => {
        steps.push(text);
        tell(`\n${output.paint("bold", `→ ${text}`)}\n`);
        if (request.step) await enter();
      },
      event: (event, time) => {
        if (experiment.shows.some((kind) => kind === event.json.kind)) tell(`  ${eventLine(event, time, output)}`);
      },
    };
    await experiment.prepare(lab);
    await lab.begin(audience);
    const outcome = await outcomeOf(experiment, lab);
    await lab.settle();
    lab.end();
    if (outcome.isDisturbed && tries < triesMax) {
      tell(`\n  retrying: ${outcome.verdict}\n`);
      continue;
    }
    const { passed, verdict } = outcome;
    tell(`\n${output.paint(passed ? "green" : "red", passed ? "✓" : "✗")} ${verdict}\n? ${question}\n\n`);
    const events = lab.seen
      .map(({ json }) => json)
      .filter(({ kind }) => experiment.shows.some((shown) => shown === kind));
    const elapsed = Math.round(performance.now() - startedAt);
    return { name, title, passed, verdict, question, steps, events, elapsed_ms: elapsed };
  }
}

interface Outcome {
  readonly passed: boolean;
  readonly verdict: string;
  readonly isDisturbed: boolean;
}

/** The exit statuses of timeouts, after which a retry may succeed. */
const mayPass: ReadonlySet<number> = new Set([exitOfCode.UNREACHABLE, exitOfCode.OUTCOME_UNKNOWN]);

async function outcomeOf({ run }: Experiment, lab: Lab): Promise<Outcome> {
  try {
    return { passed: true, verdict: await run(lab), isDisturbed: false };
  } catch (error) {
    const isOurs = error instanceof FailedCheck || error instanceof Disturbed || error instanceof ProaError;
    if (!isOurs) throw error;
    const isDisturbed =
      error instanceof Disturbed || (error instanceof ProaError && mayPass.has(exitOfCode[error.code]));
    return { passed: false, verdict: error.message, isDisturbed };
  }
}

/** Waits for Enter. Continues immediately if there is no input. */
async function enter(): Promise<void> {
  err("  press Enter ");
  const lines = createInterface({ input: process.stdin });
  await Promise.race([
    new Promise((resolve) => lines.once("line", resolve)),
    new Promise((resolve) => lines.once("close", resolve)),
  ]);
  lines.close();
}
