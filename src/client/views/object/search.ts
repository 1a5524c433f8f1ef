/**
 * Chooses a reading for each part of a tree, by validating the whole object and changing the parts that have issues. One
 * round changes all such parts, so the number of rounds does not grow with the number of keys if the library reports all
 * issues at once.
 */
import { isError } from "../../../lib/system_errors.ts";
import type { Schema } from "../codec.ts";
import { alternativesOf, type Choices, choicesOf, choose, combinationsOf } from "./choices.ts";
import { outputWithoutFallbacks } from "./fallbacks.ts";
import { type Finding, findingOf, type Outcome } from "./findings.ts";
import { isKept, outputOf, type Part, partsBelow, type Reading, valueOf } from "./parts.ts";

export interface Validator<Output> {
  readonly validate: Schema<unknown, Output>["~standard"]["validate"];
  /** Lets other work run between two validations. A rejection ends the search. */
  readonly beforeRound: () => Promise<void>;
  /** Whether a folder without keys may be empty. Otherwise it must have a member that the schema requires to be null. */
  readonly allowsEmptyFolders?: boolean;
}

/** How a reading has failed. */
interface Failure {
  /** 0 if only a constraint failed. */
  readonly typeIssues: number;
  /** The message of the first issue. */
  readonly wording: string;
}

/** The combinations of readings that are left to try below a part that fails as a whole. */
interface Trials {
  readonly original: Choices;
  readonly remaining: Iterator<Choices, void>;
}

/** Bounds the rounds that try combinations, whose number is exponential: rounds times parts, and the range of rounds. */
const trialLimits = { partsMax: 200_000, roundsMin: 32, roundsMax: 512 };

export class ReadingSearch<Output> {
  private readonly failures = new Map<Reading, Failure>();
  /** The parts whose readings have all failed. In a union, such a reading may have failed only the other branches. */
  private readonly exhausted = new Set<Part>();
  private readonly trials = new Map<Part, Trials | "ended">();
  private trialRoundsLeft: number;

  constructor(
    private readonly root: Part,
    private readonly validator: Validator<Output>,
  ) {
    const { partsMax, roundsMin, roundsMax } = trialLimits;
    this.trialRoundsLeft = Math.min(roundsMax, Math.max(roundsMin, partsMax / partsBelow(root).length));
  }

  /** A failure has the issues of the readings that fit best, and the tree is left with those readings. */
  async run(): Promise<Outcome<Output>> {
    for (;;) {
      const outcome = await this.attempt();
      if (outcome.ok && !this.withdrawAccidents(outcome.value))
        return { ok: true, value: await outputWithoutFallbacks(this.root, outcome.value, () => this.attempt()) };
      if (!outcome.ok && !this.advance(outcome.findings)) return outcome;
    }
  }

  private async attempt(): Promise<Outcome<Output>> {
    const { root, validator } = this;
    await validator.beforeRound();
    let result;
    try {
      result = await validator.validate(valueOf(root));
    } catch (error) {
      // A function of the schema may throw for a reading of a type that it does not expect. Its message may quote a value.
      const message = `the schema threw ${isError(error) ? error.name : "an exception"}`;
      return { ok: false, findings: [findingOf({ message }, root)], hasThrown: true };
    }
    if (result.issues === undefined) return { ok: true, value: result.value };
    return { ok: false, findings: Array.from(result.issues, (issue) => findingOf(issue, root)), hasThrown: false };
  }

  /** Returns false if nothing is left to try. Nulls come last, because they could satisfy the wrong branch of a union. */
  private advance(findings: readonly Finding[]): boolean {
    const all = findings.flatMap((finding) => [finding, ...finding.branches]);
    // The members of a missing folder cannot wait, because another branch may reject that folder in this round.
    const isMissing = ({ part, parent }: Finding): boolean =>
      part.chosen.value === undefined && parent?.chosen.isRare !== true;
    if (this.replaceFailed(all.filter((finding) => !isMissing(finding)))) return true;
    if (this.tryCombinations(findings)) return true;
    if (!this.replaceFailed(all.filter((finding) => isMissing(finding) && !finding.isConstraint))) return false;
    this.trials.clear();
    return true;
  }

  private replaceFailed(findings: readonly Finding[]): boolean {
    const failed = new Map<Part, Failure>();
    for (const { part, issue, isConstraint } of findings) {
      const { typeIssues = 0, wording = issue.message } = failed.get(part) ?? {};
      if (!this.exhausted.has(part)) failed.set(part, { typeIssues: typeIssues + (isConstraint ? 0 : 1), wording });
    }
    return [...failed].filter(([part, failure]) => this.replace(part, failure)).length > 0;
  }

  /** Records that the chosen reading has failed, and chooses the next, or else the best. Returns whether it differs. */
  private replace(part: Part, failure: Failure): boolean {
    const { failures } = this;
    const { chosen, readings } = part;
    failures.set(chosen, failure);
    const allowsRare = !this.hasFailedConstraint(part);
    const next = readings.find((reading) => !failures.has(reading) && (allowsRare || !reading.isRare));
    if (next === undefined) this.exhausted.add(part);
    part.chosen = next ?? bestOf(part, failures);
    return part.chosen !== chosen;
  }

  private hasFailedConstraint({ readings }: Part): boolean {
    return readings.some((reading) => this.failures.get(reading)?.typeIssues === 0);
  }

  /** Takes one step in the trials of each part that fails as a whole, such as a union. Returns false if all have ended. */
  private tryCombinations(findings: readonly Finding[]): boolean {
    const failed = new Map(findings.filter(({ isConstraint }) => !isConstraint).map((one) => [one.part, one]));
    for (const [part, finding] of failed) if (!this.trials.has(part)) this.trials.set(part, this.trialsOf(finding));
    let hasChanged = false;
    for (const [part, trials] of this.trials) {
      if (trials === "ended" || ![part, ...trials.original.keys()].some((one) => failed.has(one))) continue;
      const step = this.trialRoundsLeft > 0 ? trials.remaining.next() : null;
      choose(trials.original);
      if (step?.done === false) choose(step.value);
      else this.trials.set(part, "ended");
      hasChanged = true;
    }
    if (hasChanged) this.trialRoundsLeft--;
    return hasChanged;
  }

  private trialsOf({ part, branches }: Finding): Trials | "ended" {
    const suspects = branches.length > 0 ? new Set(branches.map((finding) => finding.part)) : partsBelow(part);
    const candidates = [...suspects].filter(
      (one) => one !== part && alternativesOf(one).length > 0 && (branches.length === 0 || this.exhausted.has(one)),
    );
    return candidates.length === 0
      ? "ended"
      : { original: choicesOf(candidates), remaining: combinationsOf(candidates) };
  }

  /**
   * Rejects readings that made the object valid only because the schema turned them into something else: a coercion to
   * a boolean accepts the text `false` where the boolean has failed a constraint. Returns whether there were any.
   */
  private withdrawAccidents(output: Output): boolean {
    const accidents = partsBelow(this.root).filter((part) => {
      const { chosen, readings } = part;
      if (chosen === readings[0] || !(chosen.isRare || this.hasFailedConstraint(part))) return false;
      if (chosen.isRare && chosen.members !== null) {
        const isEmpty = this.validator.allowsEmptyFolders === true && isKept(part, output);
        return !isEmpty && !partsBelow(part).some((one) => one.chosen.value === null);
      }
      return outputOf(part, output) !== undefined && !isKept(part, output);
    });
    return accidents.filter((part) => this.replace(part, { typeIssues: Infinity, wording: "" })).length > 0;
  }
}

/**
 * The reading with the fewest issues about its type. If a library does not say which issues those are, their wording
 * shows it: the last reading is of a type that few schemas accept, and an issue about a constraint differs from its issue.
 */
function bestOf({ readings, chosen }: Part, failures: ReadonlyMap<Reading, Failure>): Reading {
  const [first] = readings;
  if (first !== undefined && first.value === undefined) return first; // a missing member stays missing
  const typeWording = failures.get(readings.at(-1) ?? chosen)?.wording ?? "";
  const rankOf = (reading: Reading): readonly [typeIssues: number, likeness: number] => {
    const { typeIssues = Infinity, wording = "" } = failures.get(reading) ?? {};
    let likeness = 0;
    while (likeness < wording.length && wording[likeness] === typeWording[likeness]) likeness++;
    return [typeIssues, likeness];
  };
  return readings.reduce((best, reading) => {
    const [typeIssues, likeness] = rankOf(reading);
    const [bestIssues, bestLikeness] = rankOf(best);
    return typeIssues < bestIssues || (typeIssues === bestIssues && likeness < bestLikeness) ? reading : best;
  });
}
