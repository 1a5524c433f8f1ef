/** `proa log diff`: finds where the logs of two nodes diverge, and which of them the cluster keeps. */
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import type { Context } from "../../context.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { GroupId, Index, Term } from "../../../src/raft/mod.ts";
import { inspectDirectory, readIdentity, type InspectedEntry, type StoredLog } from "../../../src/storage/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";
import { groupOfSpace } from "../snapshot/survivor.ts";
import { contentText } from "./verbs.ts";

/** One of the two logs. */
interface Side {
  /** As it was typed. */
  readonly directory: string;
  readonly nodeId: number | null;
  readonly first: Index;
  readonly last: Index;
  /** The highest index that is known to be committed, from a stored commit index or a snapshot. */
  readonly committed: Index;
  readonly lastTerm: Term;
  readonly log: StoredLog;
  readonly group: GroupId;
}

/** The first index at which the logs have different entries. */
interface Parting {
  readonly index: Index;
  readonly entries: readonly [InspectedEntry, InspectedEntry];
}

interface Verdict {
  /** The correct side; null if these two logs cannot decide it. */
  readonly right: 0 | 1 | null;
  /** Whether the verdict is certain rather than likely. */
  readonly certain: boolean;
  readonly reason: string;
}

/** Prints where two logs diverge. Throws CHECK_FAILED if they do. */
export function diffLogs(directories: readonly [string, string], context: Context): void {
  const { runtime, globals } = context;
  const space = globals.space ?? defaultSpace;
  checkSameCluster(directories);
  const open = <T>(directory: string, look: (log: StoredLog) => T): T =>
    inspectDirectory({ runtime, directory: resolve(directory), scratch: tmpdir() }, look);
  const [left, right] = directories;
  open(left, (leftLog) => {
    open(right, (rightLog) => {
      compare([sideOf(left, leftLog, space), sideOf(right, rightLog, space)], context);
    });
  });
}

function compare(sides: readonly [Side, Side], { output }: Context): void {
  const from = Math.max(...sides.map(({ first }) => first));
  const to = Math.min(...sides.map(({ last }) => last));
  const parting = partingOf(sides, { from, to });
  const verdict = parting === null ? verdictOnEnds(sides, { from, to }) : verdictOnParting(sides, parting);
  const { right, certain, reason } = verdict;
  const sameTo = parting === null ? (from > to ? null : to) : parting.index > from ? parting.index - 1 : null;
  const facts = {
    logs: sides.map((side) => ({
      directory: side.directory,
      node_id: side.nodeId,
      first_index: side.first,
      last_index: side.last,
      last_term: side.lastTerm,
      committed_index: side.committed,
    })),
    same_to: sameTo,
    parts_at: parting?.index ?? null,
    right: right === null ? null : sides[right].directory,
    certain,
    reason,
  };
  output.result(facts, () => {
    const lines = sides.map(sideText);
    if (sameTo !== null) lines.push(`same from ${from} to ${sameTo}`);
    if (parting !== null) {
      lines.push(`diverge at ${parting.index}:`);
      parting.entries.forEach((entry, at) => lines.push(`  ${sides[at]?.directory ?? ""}: ${entryText(entry)}`));
    }
    lines.push(
      right === null
        ? `${certain ? "identical" : "undecided"}: ${reason}`
        : `${certain ? "correct" : "probably correct"}: ${sides[right].directory}, ${reason}`,
    );
    return lines.map((line) => `${line}\n`).join("");
  });
  if (parting === null) return;
  throw new ProaError("CHECK_FAILED", `The logs diverge at entry ${parting.index}`, {
    hint: hintFor(verdict, sides, parting),
  });
}

function checkSameCluster(directories: readonly [string, string]): void {
  const [left, right] = directories.map((directory) => readIdentity(resolve(directory)));
  if (!left || !right || left.clusterId === right.clusterId) return;
  throw new ProaError(
    "DATA_FOREIGN",
    `Cannot compare the logs in ${directories.join(" and ")}: they belong to different clusters`,
    { hint: "specify directories of nodes of one cluster" },
  );
}

function sideOf(directory: string, log: StoredLog, space: string): Side {
  const group = groupOfSpace(log, resolve(directory), space);
  const { first, last } = log.bounds(group);
  const newest = last < first ? null : [...log.entries(group, { from: last, to: last })][0]?.entry;
  return {
    directory,
    nodeId: readIdentity(resolve(directory))?.nodeId ?? null,
    first,
    last,
    committed: Math.max(first - 1, log.committed(group)?.index ?? 0),
    lastTerm: newest?.term ?? 0,
    log,
    group,
  };
}

/** The first divergence; null if all common entries are equal. */
function partingOf(
  [left, right]: readonly [Side, Side],
  range: { readonly from: Index; readonly to: Index },
): Parting | null {
  const others = right.log.entries(right.group, range)[Symbol.iterator]();
  for (const mine of left.log.entries(left.group, range)) {
    const next = others.next();
    if (next.done === true) return null;
    if (!isSame(mine, next.value)) return { index: mine.index, entries: [mine, next.value] };
  }
  return null;
}

function isSame({ entry: a }: InspectedEntry, { entry: b }: InspectedEntry): boolean {
  return (
    a !== null && b !== null && a.term === b.term && a.kind === b.kind && Buffer.compare(a.payload, b.payload) === 0
  );
}

function verdictOnParting(sides: readonly [Side, Side], { index, entries }: Parting): Verdict {
  const whole = entries.map(({ entry }) => entry !== null);
  if (whole[0] !== whole[1]) {
    return { right: whole[0] === true ? 0 : 1, certain: true, reason: "because the other node's entry is corrupt" };
  }
  if (whole[0] !== true) return { right: null, certain: false, reason: "both entries are corrupt" };
  const [left, right] = sides.map(({ committed }) => committed >= index);
  if (left && right)
    return {
      right: null,
      certain: false,
      reason: "both entries are marked as committed, which violates Raft's safety",
    };
  if (left || right) return { right: left ? 0 : 1, certain: true, reason: "whose entry is committed" };
  const newer = newerOf(sides);
  if (newer === null)
    return {
      right: null,
      certain: false,
      reason: "neither entry is known to be committed, and both logs end at the same index and term",
    };
  const { lastTerm } = sides[newer];
  const reason = `whose log wins an election between the two: it ends at ${sides[newer].last} in term ${lastTerm}; neither entry is known to be committed`;
  return { right: newer, certain: false, reason };
}

/** The verdict for logs that do not diverge. */
function verdictOnEnds(
  sides: readonly [Side, Side],
  { from, to }: { readonly from: Index; readonly to: Index },
): Verdict {
  const longer = sides[0].last === sides[1].last ? null : sides[0].last > sides[1].last ? 0 : 1;
  if (longer === null) return { right: null, certain: true, reason: "both logs end at the same entry" };
  const missing = sides[longer].last - to;
  const gap = from > to ? `, and begins at ${from}, after the end of the other` : "";
  return {
    right: longer,
    certain: true,
    reason: `which has ${missing} more ${missing === 1 ? "entry" : "entries"}${gap}`,
  };
}

/** The more up-to-date log (§5.4.1); null if both end at the same index and term. */
function newerOf([left, right]: readonly [Side, Side]): 0 | 1 | null {
  const difference = left.lastTerm - right.lastTerm || left.last - right.last;
  return difference === 0 ? null : difference > 0 ? 0 : 1;
}

function hintFor({ right, certain }: Verdict, sides: readonly [Side, Side], { index, entries }: Parting): string {
  if (right === null) return "compare each with the log of a third node, and keep both directories";
  const other = sides[right === 0 ? 1 : 0];
  if (entries[right === 0 ? 1 : 0].entry === null)
    return (
      "keep both directories. With a quorum of other voters, replace the corrupt node by one with a new id and an " +
      "empty directory. Otherwise, save the data of the correct node: proa snapshot save FILE --data DIR"
    );
  const leaves = `node ${other.nodeId ?? "?"} drops its entries from ${index} on when the leader sends replacements`;
  return certain
    ? `start the nodes: ${leaves}`
    : `compare with the log of a third node; if it matches ${sides[right].directory}, ${leaves}`;
}

function sideText({ directory, nodeId, first, last, committed, lastTerm }: Side): string {
  const range = last < first ? "no entries" : `entries ${first} to ${last}, last term ${lastTerm}`;
  return `${directory}: node ${nodeId ?? "?"}, ${range}, committed to at least ${committed}`;
}

function entryText(place: InspectedEntry): string {
  if (place.entry === null) return `corrupt: ${place.problem}`;
  const { term, kind } = place.entry;
  return `term ${term}, ${kind} ${contentText(place.entry)}`.trimEnd();
}
