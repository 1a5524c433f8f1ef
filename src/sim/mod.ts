/**
 * The simulator: real nodes in virtual time, with everything around them drawn from a seed.
 *
 * - `run/` draws the {@link Plan} of a seed (which faults, sizes and limits) and carries it out: {@link runSeed}. Clients and
 *   faults run side by side; then a majority is healed and has to work again.
 * - `world/` is what a node runs on: hosts with simulated disks and clocks, and the network between them.
 * - `faults/` breaks parts of the world, `workload/` holds the clients and what they ask for.
 * - `model/` is the reference store: what each answer should have been, computed from the log a second time.
 * - `checks/` compares nodes with each other and with their disks (`checks/safety.ts`), judges what clients saw
 *   (`checks/linearizability.ts`), and requires that a healed majority makes progress (`checks/liveness.ts`).
 * - `machine/` runs an application's state machine on the same network, disks and clocks: `proa/raft/testing`.
 *
 * Nothing enters a run but its seed and its {@link PlanOverrides}, so every run can be repeated.
 */
export { type FaultName, faultNames, type Plan, type PlanOverrides } from "./run/plan.ts";
export { type RunResult, runSeed } from "./run/simulation.ts";
export { shrink, type Shrunk } from "./run/shrink.ts";
export type { Failure } from "./run/violation.ts";
export { checkLinearizability, type Model, type Operation } from "./checks/linearizability.ts";
