/** The public types of `proa/raft/testing`. */
import type { Codec, StateMachine } from "../../raft_app/mod.ts";

/** Seeded random numbers for generating commands and queries. */
export interface SimulationRandom {
  /** A number in [0, 1). */
  next(): number;
  /** An integer from `min` to `max`, inclusive. */
  integer(min: number, max: number): number;
  /** One of `values`, chosen at random. */
  pick<const T>(values: readonly T[]): T;
}

/** The options of `simulate`. */
export interface SimulateOptions<Machine extends StateMachine = StateMachine> {
  /** Creates an independent state machine in its initial state. */
  readonly machine: () => Machine;
  /** Generates one command from the seeded `random`. */
  readonly command: (random: SimulationRandom) => Parameters<Machine["apply"]>[0];
  /** Generates queries, whose responses must be equal on all replicas. Without it, `query` gets `undefined`. */
  readonly query?: (random: SimulationRandom) => Parameters<Machine["query"]>[0];
  /** Runs after each command on each replica. It fails by throwing or by returning false. */
  invariant?(machine: Machine): unknown;
  /** Runs the seeds from 1 to this number. Default: 20. */
  readonly seeds?: number;
  /** Runs only this seed, to replay a failure. */
  readonly seed?: number;
  /** The number of replicas. Default: 3. */
  readonly replicas?: number;
  /** The number of commands per seed. Default: 100. */
  readonly commands?: number;
  /** The codec that the replicas use. Default: MessagePack. */
  readonly codec?: Codec;
  /** Receives a line for every message, fault and command. */
  readonly trace?: (line: string) => void;
}

/** Totals over all seeds. */
export interface SimulationReport {
  /** The number of seeds that ran. */
  seeds: number;
  /** The number of commands that were applied. */
  applied: number;
  /** The number of commands that `apply` rejected. */
  rejected: number;
  /** The number of commands that were refused before they entered the log. */
  invalid: number;
  /** The number of reads that were answered and checked. */
  reads: number;
  /** The number of simulated crashes of a replica. */
  crashes: number;
  /** Snapshots that were restored, at a restart or from the leader. */
  restores: number;
}

/**
 * The check that a simulation failed.
 *
 * - `nondeterministic`: instances that applied the same commands differ.
 * - `snapshot`: an instance differs after `restore`, or a stable snapshot changed.
 * - `invariant`: the application's invariant failed.
 * - `mutation`: a query, a validator, a scheduled callback or a rejected command changed the state.
 * - `exception`: the state machine, the codec or a generator threw.
 * - `replication`: proa broke one of its own guarantees.
 */
export type FailureKind = "nondeterministic" | "snapshot" | "invariant" | "mutation" | "exception" | "replication";

/** The failure of one seed. Pass `seed` to `simulate` to replay it. */
export class SimulationError extends Error {
  override readonly name = "SimulationError";
  /** The check that failed. */
  readonly kind: FailureKind;
  /** The seed that failed. */
  readonly seed: number;
  /** The commands that were committed up to the failure, in order. */
  readonly commands: readonly unknown[];

  /** @internal */
  constructor(
    reason: string,
    { kind, seed, commands, cause }: Pick<SimulationError, "kind" | "seed" | "commands" | "cause">,
  ) {
    super(
      `Seed ${seed} failed (${kind}): ${reason}\nReplay it with the option { seed: ${seed} }`,
      cause === undefined ? {} : { cause },
    );
    this.kind = kind;
    this.seed = seed;
    this.commands = commands;
  }
}
