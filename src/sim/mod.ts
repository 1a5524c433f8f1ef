/**
 * The simulator: real nodes in virtual time, with their whole environment derived from a seed.
 *
 * - `run/` derives the {@link Plan} of a seed (its faults, sizes and limits) and executes it: {@link runSeed}. Clients
 *   and faults run concurrently; then a majority is healed and must work again.
 * - `world/` is what a node runs on: hosts with simulated disks and clocks, and the network between them.
 * - `faults/` breaks parts of the world, and `workload/` holds the clients and their requests.
 * - `episodes/` holds scripts for the states that random faults reach too rarely.
 * - `model/` is the reference store, which independently computes each expected response from the log.
 * - `checks/` compares nodes with each other and with their disks (`checks/safety.ts`), checks the client history
 *   (`checks/linearizability.ts`), and requires that a healed majority makes progress (`checks/liveness.ts`).
 * - `whole/` adds the service layer to the nodes, and runs real clients against them: `proa sim --whole`.
 * - `raft_app/` runs an application's state machine on the same network, disks and clocks: `proa/raft/testing`.
 *
 * A run depends only on its seed and its {@link PlanOverrides}, so every run is reproducible.
 */
export { type FaultName, faultNames, type PlanOverrides, wholeFaultNames } from "./run/plan.ts";
export { type RunResult, runSeed } from "./run/simulation.ts";
export { runInMode } from "./run/modes.ts";
export { shrink } from "./run/shrink.ts";
export { checkLinearizability, type Model, type Operation } from "./checks/linearizability.ts";
