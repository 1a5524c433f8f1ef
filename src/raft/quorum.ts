/**
 * Quorum arithmetic for indexes and votes. A joint configuration needs a majority of each half (thesis §4.3, rule M4).
 */
import { assert } from "../lib/assert.ts";
import type { Membership, NodeId } from "./types.ts";

/** The voting halves of a configuration. */
export type Quorum = Pick<Membership, "voters" | "outgoing">;

/** How many of `count` voters make a majority. */
export function majority(count: number): number {
  assert(count > 0, "an empty voter set has no majority");
  return Math.floor(count / 2) + 1;
}

/** The greatest value that a majority has reached, in both halves if the configuration is joint. */
export function quorumValue({ voters, outgoing }: Quorum, valueOf: (id: NodeId) => number): number {
  const value = majorityValue(voters, valueOf);
  return outgoing.length === 0 ? value : Math.min(value, majorityValue(outgoing, valueOf));
}

function majorityValue(voters: readonly NodeId[], valueOf: (id: NodeId) => number): number {
  const values = voters.map(valueOf).sort(descending);
  const value = values[majority(voters.length) - 1];
  assert(value !== undefined, "a majority is larger than its voter set");
  return value;
}

/**
 * Avoids subtraction, which yields an integer for indexes and a float for times. Alternating between the two
 * deoptimizes the compiled code.
 */
function descending(a: number, b: number): number {
  return a > b ? -1 : a < b ? 1 : 0;
}

/** The state of an election. While it is `pending`, outstanding votes can still decide it. */
export type Tally = "won" | "lost" | "pending";

/** Counts only the votes of voters. A joint election must win both halves, and is lost if either half is lost. */
export function tally({ voters, outgoing }: Quorum, votes: ReadonlyMap<NodeId, boolean>): Tally {
  const outcome = tallyOf(voters, votes);
  if (outgoing.length === 0) return outcome;
  const other = tallyOf(outgoing, votes);
  if (outcome === "lost" || other === "lost") return "lost";
  return outcome === "won" && other === "won" ? "won" : "pending";
}

function tallyOf(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): Tally {
  let granted = 0;
  let rejected = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === true) granted++;
    else if (vote === false) rejected++;
  }
  const needed = majority(voters.length);
  if (granted >= needed) return "won";
  return voters.length - rejected < needed ? "lost" : "pending";
}
