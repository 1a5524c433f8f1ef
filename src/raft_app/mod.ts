/** An application's state machine on the driver (`src/driver`): the deterministic part of `proa/raft`. */
export { commandsOfPayload, formatVersion } from "./batch.ts";
export { messagePack } from "./codec.ts";
export { createMachine } from "./create_machine.ts";
export { checkOptionNames } from "./known_options.ts";
export { barrier, MachineNode } from "./machine_node.ts";
export { isIterator, RecordSink } from "./records.ts";
export * from "./types.ts";

export type { Capture } from "./captures.ts";
export { ReplicaData } from "./replica_data.ts";
