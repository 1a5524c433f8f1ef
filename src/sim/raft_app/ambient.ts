/**
 * Replaces the global clocks and random sources during a run. Each call returns a different, seeded value, so a state
 * machine that depends on one diverges at once, and does so identically in a replay.
 */
import type { Random } from "../../lib/random.ts";

export const epochMs = Date.UTC(2030, 0, 1);
const stepMsMax = 48 * 3_600_000;

/** Runs `body`, which must be synchronous, and restores the globals afterwards. */
export function withSeededGlobals(random: Random, onCall: (name: string) => void, body: () => void): void {
  let elapsedMs = 0;
  const elapsed = (name: string): number => {
    onCall(name);
    return (elapsedMs += random.integer(1, stepMsMax));
  };
  const draw = (name: string): number => {
    onCall(name);
    return random.next();
  };
  const digit = (): string => Math.floor(16 * draw("crypto.randomUUID()")).toString(16);
  const seededDate = new Proxy(Date, {
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length > 0 ? args : [epochMs + elapsed("new Date()")], newTarget) as Date,
  });
  const undos = [
    replaceProperty(Date, "now", () => epochMs + elapsed("Date.now()")),
    replaceProperty(globalThis, "Date", seededDate),
    replaceProperty(performance, "now", () => elapsed("performance.now()")),
    replaceProperty(Math, "random", () => draw("Math.random()")),
    replaceProperty(crypto, "randomUUID", () => "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replaceAll("x", digit)),
  ];
  try {
    body();
  } finally {
    for (const undo of undos) undo();
  }
}

export function replaceProperty(target: object, name: string, value: unknown): () => void {
  const original = Object.getOwnPropertyDescriptor(target, name);
  Reflect.defineProperty(target, name, { value, configurable: true, writable: true });
  return () => {
    if (original === undefined) Reflect.deleteProperty(target, name);
    else Reflect.defineProperty(target, name, original);
  };
}
