/** The definition of an experiment. */
import type { EventKind } from "../../../src/events/mod.ts";
import type { Lab } from "./lab.ts";

export interface Experiment {
  /** What it is called on the command line. */
  readonly name: string;
  /** What it shows, as a sentence without a full stop. */
  readonly title: string;
  /** A study question. */
  readonly question: string;
  /** The kinds of events to print. */
  readonly eventKinds: readonly EventKind[];
  /** Puts the cluster into the initial state of the experiment. */
  readonly prepare: (lab: Lab) => Promise<void>;
  /** Returns the verdict, as a sentence without a full stop. Throws a `CheckFailedError` if a check fails. */
  readonly run: (lab: Lab) => Promise<string>;
}

export const electionEvents = [
  "started",
  "election-timeout",
  "pre-votes-asked",
  "pre-vote-granted",
  "pre-vote-refused",
  "votes-asked",
  "vote-granted",
  "vote-refused",
  "elected",
  "noop-appended",
  "stepped-down",
  "leader-followed",
] as const;

export const replicationEvents = [
  "entries-sent",
  "entries-stored",
  "append-refused",
  "follower-behind",
  "tail-cut",
  "committed",
  "applied",
] as const;

/** Three nodes with a leader, from which most experiments begin. */
export async function startThreeNodes(lab: Lab): Promise<void> {
  await lab.runOnly(lab.cluster.ids);
  await lab.leader();
}
