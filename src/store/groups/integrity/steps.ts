/** Runs long work on a node's files as a generator, between the turns of the node. */
import type { Clock } from "../../../driver/mod.ts";
import type { Waiting } from "../../../lib/waiting.ts";
import type { Millis } from "../../../raft/mod.ts";
import type { Replica } from "./ports.ts";

/** Each step ends with a pause, or with something to wait for. */
export type BackgroundSteps<Result = void> = Generator<Millis | Waiting, Result, undefined>;

/** How often a step checks a condition that sends no notification. */
export const pollMs = 20;

/** Starts `steps` after the current turn. The result abandons them. */
export function runSteps(clock: Clock, steps: BackgroundSteps): () => void {
  let isStopped = false;
  let cancelTimer = (): void => undefined;
  const schedule = (pauseMs: Millis): void => {
    if (pauseMs > 0) cancelTimer = clock.at(clock.now() + pauseMs, step);
    else clock.defer(step);
  };
  const step = (): void => {
    if (isStopped) return;
    const { done, value: pause } = steps.next();
    if (done === true) return;
    if (typeof pause === "number") schedule(pause);
    else if (pause.isWaiting) pause.whenReady(() => schedule(0));
    else schedule(0);
  };
  schedule(0);
  return () => {
    isStopped = true;
    cancelTimer();
    steps.return();
  };
}

/** Runs `steps` until they end. Returns null as soon as the node has dropped the replica. */
export function* whileHosted<Result>(replica: Replica, steps: BackgroundSteps<Result>): BackgroundSteps<Result | null> {
  const iterator: Iterator<Millis | Waiting, Result, undefined> = steps;
  try {
    while (!replica.isStopped) {
      const step = iterator.next();
      if (step.done === true) return step.value;
      yield step.value;
    }
    return null;
  } finally {
    iterator.return?.();
  }
}

/** Waits for the result that `start` passes to its callback. */
export function* resultOf<Result>(start: (done: (result: Result) => void) => void): BackgroundSteps<Result> {
  const results: Result[] = [];
  let resume = (): void => undefined;
  start((result) => {
    results.push(result);
    resume();
  });
  for (;;) {
    for (const result of results) return result;
    yield { isWaiting: true, whenReady: (listener) => (resume = listener) };
  }
}
