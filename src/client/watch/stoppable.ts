/** The iterators of watches. Unlike plain generators, they may begin at their call, and stop even while `next` is pending. */
import { onAbort } from "../../lib/signals.ts";
import { throwIfAborted } from "../../lib/sleep.ts";

type Steps<T> = AsyncGenerator<T, void, void>;

/**
 * Calls `open` now, with a signal that is aborted when the iteration ends in any way. After `signal` or `closing` is
 * aborted, the next step throws the reason, even if further items have arrived. `return` ends a pending step as done.
 */
export function stoppable<T>(
  stops: { readonly signal?: AbortSignal | undefined; readonly closing?: AbortSignal },
  open: (signal: AbortSignal) => Steps<T>,
): Steps<T> {
  const ended = new AbortController();
  const { signal } = ended;
  let isStopped = false;
  let pendingSteps = 0;
  // The caller's signal has no listener between steps, because a program may drop an iterator without stopping it.
  const link = (): (() => void) => {
    const abort = (): void => ended.abort(stops.signal?.reason);
    if (stops.signal?.aborted === true) abort();
    return onAbort(stops.signal, abort);
  };
  let unlink: (() => void) | null = link();
  const steps = open(signal);
  const next = steps.next.bind(steps);
  const finish = steps.return.bind(steps);
  const stop = (): ReturnType<typeof finish> => {
    isStopped = true;
    unlink?.();
    ended.abort();
    return finish();
  };
  const onError = async (error: unknown): ReturnType<typeof finish> => {
    if (isStopped) return { done: true, value: undefined };
    await stop();
    throw error;
  };
  const onStep = (step: IteratorResult<T, void>): typeof step | Promise<typeof step> => {
    if (--pendingSteps === 0) {
      unlink?.();
      unlink = null;
    }
    try {
      throwIfAborted(signal, "watch");
      throwIfAborted(stops.closing, "watch");
      return step;
    } catch (error) {
      return onError(error);
    }
  };
  // A second generator around `steps` would cost several promises for every revision.
  steps.next = () => {
    pendingSteps++;
    if (!isStopped) unlink ??= link();
    return next().then(onStep, onError);
  };
  steps.return = stop;
  steps.throw = async (error: unknown) => {
    await stop();
    throw error;
  };
  return steps;
}

/** Calls `open` now. If it throws, the first step reports the error, as the first step of a generator would. */
export function withDeferredError<T>(open: () => Steps<T>): Steps<T> {
  try {
    return open();
  } catch (error) {
    return (async function* () {
      yield* [];
      throw error;
    })();
  }
}
