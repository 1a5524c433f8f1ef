/** Creates an application's state machine, and rejects mistakes that would otherwise surface only at a snapshot. */
import { ProaError } from "../lib/errors.ts";
import type { StateMachine } from "./types.ts";

/** Throws USAGE if a required method is missing or a method is async. */
export function createMachine<Machine extends StateMachine>(factory: () => Machine): Machine {
  const machine = typeof factory === "function" ? factory() : null;
  if (typeof machine !== "object" || machine === null)
    throw new ProaError("USAGE", "The machine option must be a function that returns a new state machine");
  for (const name of ["apply", "query", "snapshot", "restore", "validate"]) {
    const method: unknown = Reflect.get(machine, name);
    if (method === undefined && name === "validate") continue;
    if (typeof method !== "function" || method.constructor.name.startsWith("Async"))
      throw new ProaError("USAGE", `The state machine needs a synchronous ${name} method`);
  }
  return machine;
}
