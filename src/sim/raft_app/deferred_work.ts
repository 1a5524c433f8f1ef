/**
 * Intercepts the timers and callbacks that a state machine schedules. A simulation is synchronous, so they would never run,
 * although in production they could change the state at different moments on each replica.
 */
import { replaceProperty } from "./ambient.ts";

export interface DeferredCallback {
  /** The function that scheduled it. */
  readonly name: string;
  readonly run: () => unknown;
}

type Callback = (...args: unknown[]) => unknown;

export class DeferredWork {
  /** Where the callbacks of the running state machine go; null outside of one. */
  private current: Set<DeferredCallback> | null = null;
  private readonly handles = new WeakMap<object, () => void>();

  /** Runs `body`, and collects what it schedules in `pending`. */
  collect<T>(pending: Set<DeferredCallback>, body: () => T): T {
    const outer = this.current;
    this.current = pending;
    try {
      return body();
    } finally {
      this.current = outer;
    }
  }

  /** Replaces the global functions. Returns the functions that undo it. */
  install(): readonly (() => void)[] {
    const wrap = (
      target: object,
      name: string,
      wrapper: (original: Callback, self: unknown, args: unknown[]) => unknown,
    ): (() => void) => {
      const original = Reflect.get(target, name) as Callback | undefined;
      if (original === undefined) return () => undefined;
      return replaceProperty(target, name, new Proxy(original, { apply: wrapper }));
    };
    const schedule = (name: string, firstArgument: number): (() => void) =>
      wrap(
        name === "nextTick" ? (Reflect.get(globalThis, "process") as object) : globalThis,
        name,
        (original, self, args) =>
          this.current === null
            ? Reflect.apply(original, self, args)
            : this.add(this.current, name, () => (args[0] as Callback)(...args.slice(firstArgument))),
      );
    const clear = (name: string): (() => void) =>
      wrap(globalThis, name, (original, self, args) => {
        const cancel = this.handles.get(args[0] as object);
        return cancel === undefined ? Reflect.apply(original, self, args) : cancel();
      });
    return [
      ...["setTimeout", "setInterval"].map((name) => schedule(name, 2)),
      ...["setImmediate", "queueMicrotask", "nextTick"].map((name) => schedule(name, 1)),
      ...["clearTimeout", "clearInterval", "clearImmediate"].map(clear),
      wrap(Promise.prototype, "then", (original, self, args) => {
        const [onFulfilled] = args;
        if (this.current === null || typeof onFulfilled !== "function") return Reflect.apply(original, self, args);
        this.add(this.current, "then", () => (onFulfilled as Callback)());
        return new Promise(() => undefined);
      }),
    ];
  }

  private add(pending: Set<DeferredCallback>, name: string, run: () => unknown): object | undefined {
    const callback = { name, run };
    const handle = { ref: () => handle, unref: () => handle, refresh: () => handle, hasRef: () => false };
    pending.add(callback);
    this.handles.set(handle, () => void pending.delete(callback));
    return name.startsWith("set") ? handle : undefined;
  }
}
