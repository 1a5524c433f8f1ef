/** `proa/raft/testing`: runs an application's state machine in the deterministic simulator. */
export { simulate } from "./sim/machine/simulate.ts";
export * from "./sim/machine/types.ts";
