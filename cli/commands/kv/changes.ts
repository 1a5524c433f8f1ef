/** Prints differences between values, for `kv diff`, `kv history`, `kv apply` and the dry runs of `kv revert` and `kv import`. */
import { structuredPatch } from "diff";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { jsonLine, out, type Output } from "../../output/output.ts";
import { jsonBytes, utf8Text } from "../../../src/lib/key_text.ts";

/** `before` is null for an added key, `after` for a deleted key. */
export interface Change {
  readonly key: Uint8Array;
  readonly before: Version | null;
  readonly after: Version | null;
}

interface Version {
  readonly value: Uint8Array;
  readonly lease?: number | undefined;
}

const signs = { added: "+", changed: "~", deleted: "-" } as const;
/** Values with more differing lines are shown in full: finding the shortest diff takes quadratic time. */
const editsMax = 1000;

/** Prints the changes and their counts, and returns how many there are. `fields` are added to the JSON result. */
export async function printChanges(
  changes: AsyncIterable<Change> | Iterable<Change>,
  {
    output,
    fields,
    keysOnly = false,
  }: { readonly output: Output; readonly fields: object; readonly keysOnly?: boolean },
): Promise<number> {
  const counts = { added: 0, changed: 0, deleted: 0 };
  const listed: object[] = [];
  for await (const change of changes) {
    counts[typeOf(change)]++;
    if (output.mode === "table") out(changeText(change, { output, keysOnly }));
    else listed.push(changeJson(change, { keysOnly }));
  }
  if (output.mode !== "table") out(jsonLine({ ...fields, ...counts, changes: listed }));
  output.note(`${counts.added} added, ${counts.changed} changed, ${counts.deleted} deleted`);
  return counts.added + counts.changed + counts.deleted;
}

export function changeJson(change: Change, { keysOnly }: { readonly keysOnly: boolean }): object {
  const { key, before, after } = change;
  const values = keysOnly
    ? {}
    : { ...(before && jsonBytes("before", before.value)), ...(after && jsonBytes("after", after.value)) };
  return { type: typeOf(change), ...jsonBytes("key", key), ...values };
}

/** A line for the key, and the lines of its values that differ. */
export function changeText(
  change: Change,
  { output, keysOnly }: { readonly output: Output; readonly keysOnly: boolean },
): string {
  const lines = (keysOnly ? [] : valueLines(change)).map(
    (line) => `    ${output.paint(line.startsWith("+") ? "green" : line.startsWith("-") ? "red" : "dim", line)}\n`,
  );
  return `${output.paint("bold", `${signs[typeOf(change)]} ${escapeBytes(change.key)}`)}\n${lines.join("")}`;
}

function typeOf({ before, after }: Change): keyof typeof signs {
  return before === null ? "added" : after === null ? "deleted" : "changed";
}

function valueLines({ before, after }: Change): readonly string[] {
  if (before?.lease !== undefined && after?.lease !== undefined && Buffer.compare(before.value, after.value) === 0)
    return before.lease === after.lease
      ? ["(the same value)"]
      : [`-(lease: ${before.lease || "none"})`, `+(lease: ${after.lease || "none"})`];
  const [older, newer] = [before && utf8Text(before.value), after && utf8Text(after.value)];
  if (older !== null && newer !== null && (older + newer).includes("\n")) {
    const patch = structuredPatch("", "", older, newer, "", "", { context: 2, maxEditLength: editsMax });
    const escapeLine = (line: string): string => line.charAt(0) + escapeText(line.slice(1));
    if (patch !== undefined)
      return patch.hunks.flatMap(({ oldStart, lines }) => [`@ line ${oldStart}`, ...lines.map(escapeLine)]);
  }
  return [...allLines("-", before), ...allLines("+", after)];
}

function allLines(sign: string, version: Change["before"]): readonly string[] {
  if (version === null) return [];
  const text = utf8Text(version.value) ?? `(binary, ${version.value.length} bytes)`;
  return text
    .replace(/\n$/, "")
    .split("\n")
    .map((line) => sign + escapeText(line));
}
