/**
 * Combines copies of a log payload that are all corrupt, but in different places. One entry can hold hundreds of values
 * under a single checksum, so every copy of the entry may be corrupt although each value has an intact copy.
 */
import { assert } from "../../../lib/assert.ts";

/** A run of bytes in which the same copies differ from each other. */
interface Region {
  readonly start: number;
  end: number;
  /** For each copy, the first copy with the same bytes. */
  readonly sameAs: readonly number[];
  /** The first copy that has zeros here; -1 for none. */
  readonly zeroIn: number;
}

/** The copies to take a region from, the most probable first. */
interface Choice {
  readonly region: Region;
  readonly copies: readonly Uint8Array[];
  readonly isTie: boolean;
}

/** The rank of the copy to take for some regions. The other regions follow the most probable copy. */
type Guess = ReadonlyMap<Choice, number>;

/** Each guess passes a 32-bit checksum by chance once in four billion times, so there must be few. */
const guessesMax = 256;
/** Copies that differ in more places are beyond guessing. */
const regionsMax = 4096;
/** From this length on, zeros are taken for a lost block, even if most copies have them. */
const lostBlockBytesMin = 16;

/**
 * All `copies` have the same length. The copies decide by majority, and `isIntact` verifies the result. Where they cannot
 * decide, every alternative is tried, and the result is null unless exactly one is intact. A checksum alone must not choose,
 * because different records can have the same checksum.
 */
export function mergeCopies(
  copies: readonly Uint8Array[],
  isIntact: (bytes: Uint8Array) => boolean,
): Uint8Array | null {
  const [first] = copies;
  assert(
    copies.every(({ length }) => length === first?.length),
    "copies of different lengths are combined",
  );
  const regions = regionsOf(copies);
  if (first === undefined || regions === null || regions.length === 0) return null;
  const choices = regions.map((region) => choiceOf(region, copies));
  const merged = Uint8Array.from(first);
  const combine = (guess: Guess): Uint8Array => {
    for (const choice of choices) {
      const { start, end } = choice.region;
      merged.set(choice.copies[guess.get(choice) ?? 0]?.subarray(start, end) ?? [], start);
    }
    return merged;
  };
  for (const guesses of [tieBreaks(choices), singleMinorities(choices)]) {
    if (guesses === null) return null;
    const [intact, other] = guesses.filter((guess) => isIntact(combine(guess)));
    if (intact !== undefined) return other === undefined ? combine(intact) : null;
  }
  return null;
}

/** Null if there are too many. */
function regionsOf(copies: readonly Uint8Array[]): readonly Region[] | null {
  const regions: Region[] = [];
  const [first = new Uint8Array(0), ...others] = copies;
  const differs = new Uint8Array(first.length);
  for (const other of others) for (let at = 0; at < first.length; at++) if (other[at] !== first[at]) differs[at] = 1;
  for (let at = differs.indexOf(1); at !== -1; at = differs.indexOf(1, at + 1)) {
    const sameAs = copies.map((copy) => copies.findIndex((other) => other[at] === copy[at]));
    const zeroIn = copies.findIndex((copy) => copy[at] === 0);
    const last = regions.at(-1);
    // A lost block has some bytes that happen to be right.
    if (
      last?.zeroIn === zeroIn &&
      at - last.end < lostBlockBytesMin &&
      last.sameAs.every((same, copy) => same === sameAs[copy])
    )
      last.end = at + 1;
    else if (regions.push({ start: at, end: at + 1, sameAs, zeroIn }) > regionsMax) return null;
  }
  return regions;
}

function choiceOf(region: Region, copies: readonly Uint8Array[]): Choice {
  const { start, end, sameAs } = region;
  const ranked = copies
    .flatMap((copy, position) => {
      if (sameAs[position] !== position) return [];
      const isLost = end - start >= lostBlockBytesMin && copy.subarray(start, end).every((byte) => byte === 0);
      return { copy, votes: isLost ? 0 : sameAs.filter((same) => same === position).length };
    })
    .sort((a, b) => b.votes - a.votes);
  return { region, copies: ranked.map(({ copy }) => copy), isTie: ranked[0]?.votes === ranked[1]?.votes };
}

/** All ways to break the ties; null if there are too many. */
function tieBreaks(choices: readonly Choice[]): readonly Guess[] | null {
  const ties = choices.filter(({ isTie }) => isTie);
  const length = ties.reduce((product, { copies }) => product * copies.length, 1);
  if (length > guessesMax) return null;
  return Array.from({ length }, (_, number) => {
    const ranks = new Map<Choice, number>();
    let rest = number;
    for (const tie of ties) {
      ranks.set(tie, rest % tie.copies.length);
      rest = Math.floor(rest / tie.copies.length);
    }
    return ranks;
  });
}

/** All ways to follow the minority in one region; null if there are too many. */
function singleMinorities(choices: readonly Choice[]): readonly Guess[] | null {
  const decided = choices.filter(({ isTie }) => !isTie);
  return decided.length > guessesMax ? null : decided.map((choice) => new Map([[choice, 1]]));
}
