/** Distributes the seeds of `proa sim` in batches among child processes of this program. */
import type { Context } from "../../context.ts";
import { runProa } from "../../process/own_program.ts";
import { optionsOf } from "./request.ts";
import type { SeedRange, SimPart, SimSetting, SimSummary } from "./request.ts";
import { ProaError } from "../../../src/lib/errors.ts";

/** The seeds per batch. A process runs its first two hundred seeds at half speed, until the JIT has warmed up. */
const pieceSeedsMin = 200;
const pieceSeedsMax = 1000;
/** The batches per process if there are enough seeds, so that the last batch does not delay the end for long. */
const piecesEach = 8;

/** Runs the seeds of `range`, and yields results in the order of completion. */
export async function* runInProcesses(range: SeedRange, setting: SimSetting, context: Context): AsyncIterable<SimPart> {
  let next = range.first;
  const fairShare = Math.ceil((range.last - range.first + 1) / (setting.request.jobs * piecesEach));
  const pieceSeeds = Math.min(pieceSeedsMax, Math.max(pieceSeedsMin, fairShare));
  const running = new Map<number, Promise<{ readonly first: number; readonly part: SimPart }>>();
  let isDone = false;
  for (;;) {
    while (running.size < setting.request.jobs && next <= range.last && !isDone && !setting.end.hasCome()) {
      const piece = { first: next, last: Math.min(range.last, next + pieceSeeds - 1) };
      next = piece.last + 1;
      running.set(
        piece.first,
        runPiece(piece, setting, context).then((part) => ({ first: piece.first, part })),
      );
    }
    if (running.size === 0) return;
    const { first, part } = await Promise.race(running.values());
    running.delete(first);
    isDone ||= setting.request.first && part.failures.length > 0;
    yield part;
  }
}

const nothing: SimPart = { seeds: 0, failures: [], virtual_hours: 0, events: 0 };

async function runPiece(
  { first, last }: SeedRange,
  { request, overrides, end }: SimSetting,
  { runtime }: Context,
): Promise<SimPart> {
  const options = [...optionsOf(overrides), ...(request.first ? ["--first"] : [])];
  const args = ["sim", "--seeds", `${first}..${last}`, "--json", ...options];
  const { stdout, stderr } = await runProa(args, { runtime, end });
  if (stdout === "" && end.hasCome()) return nothing; // it had not begun
  return parsePart(stdout, stderr);
}

/** The summary that a process printed. */
function parsePart(printed: string, complaint: string): SimPart {
  try {
    return JSON.parse(printed) as SimSummary;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new ProaError("INTERNAL", "A simulator process exited without a summary", {
      hint: complaint.trim(),
      cause: error,
    });
  }
}
