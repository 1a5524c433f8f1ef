/** Distributes the seeds of `proa sim` in batches among child processes of this program. */
import type { Context } from "../../context.ts";
import { runProa } from "../../../src/host/run_proa.ts";
import type { SeedRange } from "./commands.ts";
import { optionsOf, type SimBatchResult, type SimSettings, type SimSummary } from "./request.ts";
import { ProaError } from "../../../src/lib/errors.ts";

/** The seeds per batch. The minimum spreads the cost of starting a process. */
const batchSeedsMin = 200;
const batchSeedsMax = 1000;
/** The batches per process if there are enough seeds, so that the last batch does not delay the end for long. */
const batchesPerProcess = 8;

/** Runs the seeds of `range`, and yields results in the order of completion. */
export async function* runInProcesses(
  range: SeedRange,
  settings: SimSettings,
  context: Context,
): AsyncIterable<SimBatchResult> {
  let next = range.first;
  const fairShare = Math.ceil((range.last - range.first + 1) / (settings.request.jobs * batchesPerProcess));
  const batchSeeds = Math.min(batchSeedsMax, Math.max(batchSeedsMin, fairShare));
  const running = new Map<number, Promise<{ readonly first: number; readonly part: SimBatchResult }>>();
  let isDone = false;
  for (;;) {
    while (running.size < settings.request.jobs && next <= range.last && !isDone && !settings.end.isReached()) {
      const batch = { first: next, last: Math.min(range.last, next + batchSeeds - 1) };
      next = batch.last + 1;
      running.set(
        batch.first,
        runBatch(batch, settings, context).then((part) => ({ first: batch.first, part })),
      );
    }
    if (running.size === 0) return;
    const { first, part } = await Promise.race(running.values());
    running.delete(first);
    isDone ||= settings.request.first && part.failures.length > 0;
    yield part;
  }
}

const emptyResult: SimBatchResult = { seeds: 0, failures: [], virtual_hours: 0, events: 0 };

async function runBatch(
  { first, last }: SeedRange,
  { request, overrides, end }: SimSettings,
  { runtime }: Context,
): Promise<SimBatchResult> {
  const options = [...optionsOf(overrides), ...(request.first ? ["--first"] : [])];
  const args = ["sim", "--seeds", `${first}..${last}`, "--json", ...options];
  const { stdout, stderr } = await runProa([...runtime.self, ...args], end);
  if (stdout === "" && end.isReached()) return emptyResult; // it had not begun
  return parseBatchResult(stdout, stderr);
}

/** The summary that a process printed. */
function parseBatchResult(stdout: string, stderr: string): SimBatchResult {
  try {
    return JSON.parse(stdout) as SimSummary;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new ProaError("INTERNAL", "A simulator process exited without a summary", {
      hint: stderr.trim(),
      cause: error,
    });
  }
}
