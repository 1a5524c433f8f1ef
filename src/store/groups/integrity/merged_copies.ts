/**
 * Combines copies of a log payload that are all corrupt, but in different places. One entry can hold hundreds of values
 * under a single checksum, so every copy of the entry may be corrupt although each value has an intact copy.
 */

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

/** Each guess passes a 32-bit checksum by chance once in four billion times, so there must be few. */
const guessesMax = 256;
/** Copies that differ in more places are beyond guessing. */
const regionsMax = 4096;
/** From this length on, zeros are taken for a lost block, even if most copies have them. */
const lostBlockBytesMin = 16;

/** All `copies` have the same length. Returns the first combination that `isOriginal` accepts, or null. */
export function mergeCopies(
  copies: readonly Uint8Array[],
  isOriginal: (bytes: Uint8Array) => boolean,
): Uint8Array | null {
  const regions = regionsOf(copies);
  if (copies[0] === undefined || regions === null || regions.length === 0) return null;
  const choices = regions.map((region) => choiceOf(region, copies));
  const merged = Uint8Array.from(copies[0]);
  let guesses = 0;
  for (const ranks of guessesFor(choices)) {
    for (const choice of choices) {
      const { start, end } = choice.region;
      merged.set(choice.copies[ranks.get(choice) ?? 0]?.subarray(start, end) ?? [], start);
    }
    if (isOriginal(merged)) return merged;
    if (++guesses === guessesMax) break;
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

/** Each guess has the rank of the copy for some regions: first all ways to break the ties, then one minority at a time. */
function* guessesFor(choices: readonly Choice[]): Iterable<ReadonlyMap<Choice, number>> {
  const ties = choices.filter(({ isTie }) => isTie);
  const combinations = ties.reduce((product, { copies }) => product * copies.length, 1);
  for (let number = 0; number < combinations; number++) {
    const ranks = new Map<Choice, number>();
    let rest = number;
    for (const tie of ties) {
      ranks.set(tie, rest % tie.copies.length);
      rest = Math.floor(rest / tie.copies.length);
    }
    yield ranks;
  }
  for (const choice of choices) if (!choice.isTie) yield new Map([[choice, 1]]);
}
