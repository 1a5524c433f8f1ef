/** `proa/raft/testing`: runs an application's state machine in the deterministic simulator. */
export type { ApplyContext, Codec, StateMachine } from "./raft_app/mod.ts";
export { simulate } from "./sim/raft_app/simulate.ts";
export * from "./sim/raft_app/types.ts";
