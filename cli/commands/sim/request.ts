/** The request and result types of `proa sim`, shared with its child processes. */
import type { StopCondition } from "../../process/stop_condition.ts";
import type { RequestOf } from "../index.ts";
import type { PlanOverrides } from "../../../src/sim/mod.ts";

export type SimRequest = RequestOf<"sim">;

/** What `--json` prints. */
export interface SimSummary {
  readonly seeds: number;
  /** By their seeds. */
  readonly failures: readonly SimFailure[];
  /** The command of a smaller run that fails like the first of them; only with `--shrink`, and where one failed. */
  readonly smaller?: string;
  /** With `--whole`: the routes, parameters, etcd methods, log commands and marks that no run has reached. */
  readonly unreached?: readonly string[] | undefined;
  readonly virtual_hours: number;
  readonly events: number;
  readonly wall_s: number;
}

export interface SimFailure {
  readonly seed: number;
  readonly invariant: string;
  readonly message: string;
  /** The command that repeats it. */
  readonly replay: string;
}

/** The settings that all runs of a command share. */
export interface SimSettings {
  readonly request: SimRequest;
  readonly overrides: PlanOverrides;
  /** No new run starts after this deadline. */
  readonly end: StopCondition;
}

/** The results of a batch of runs. */
export type SimBatchResult = Omit<SimSummary, "wall_s" | "smaller">;

/** The command-line options that reproduce `overrides`. */
export function optionsOf({
  isWhole,
  nodes,
  clients,
  faultsMs,
  faults,
  powerCutAtWrite,
}: PlanOverrides): readonly string[] {
  return [
    ...(isWhole === true ? ["--whole"] : []),
    ...(nodes === undefined ? [] : ["--nodes", String(nodes)]),
    ...(clients === undefined ? [] : ["--clients", String(clients)]),
    ...(faultsMs === undefined ? [] : ["--duration", `${faultsMs}ms`]),
    ...(faults === undefined ? [] : ["--faults", faults.length === 0 ? "none" : faults.join(",")]),
    ...(powerCutAtWrite === undefined ? [] : ["--power-cut-at-write", String(powerCutAtWrite)]),
  ];
}
