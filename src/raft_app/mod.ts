/** An application's state machine on the driver (`src/driver`): the deterministic part of `proa/raft`. */
export { commandsOfPayload } from "./batch.ts";
export { messagePack } from "./codec.ts";
export { createMachine } from "./create_machine.ts";
export { checkOptionNames } from "./known_options.ts";
export { MachineNode } from "./machine_node.ts";
export { isIterator } from "./records.ts";
export * from "./types.ts";
