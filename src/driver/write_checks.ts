/** The writes whose check is still running, and the writes that arrived after them. They leave in arrival order. */
import type { ProaError } from "../lib/errors.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import type { Steps } from "../lib/steps.ts";
import type { BatchPart } from "./batcher.ts";
import type { WriteRequest } from "./requests.ts";

/** What the checks of one turn may cost, in the units of {@link Steps}. The groups of a turn share this budget. */
const turnCostMax = 16_384;

interface Waiting {
  readonly request: WriteRequest;
  readonly part: BatchPart;
  readonly steps: Steps<ProaError | null> | null;
}

export class WriteChecks {
  private readonly queue = new RingQueue<Waiting>();
  private costLeft = turnCostMax;

  constructor(private readonly onChecked: (request: WriteRequest, part: BatchPart, error: ProaError | null) => void) {}

  get isEmpty(): boolean {
    return this.queue.length === 0;
  }

  add(request: WriteRequest, part: BatchPart): void {
    const commands = request.owned === true ? request.commands : new Uint8Array(request.commands);
    this.queue.push({ request: { ...request, commands }, part, steps: request.check?.(commands) ?? null });
  }

  onTurnStart(groupCount: number): void {
    this.costLeft = turnCostMax / groupCount;
  }

  /** Runs checks until none is left or the budget of the turn is spent. */
  run(): void {
    for (let first = this.queue.peek(); first !== undefined && this.costLeft > 0; first = this.queue.peek()) {
      const step = first.steps?.next();
      if (step !== undefined && step.done !== true) this.costLeft -= step.value;
      else {
        this.queue.shift();
        this.onChecked(first.request, first.part, step?.value ?? null);
      }
    }
  }

  /** Removes and returns all waiting requests. */
  takeAll(): readonly BatchPart[] {
    const parts: BatchPart[] = [];
    for (let first = this.queue.shift(); first !== undefined; first = this.queue.shift()) parts.push(first.part);
    return parts;
  }
}
