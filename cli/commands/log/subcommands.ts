/** `proa log show`, which continues after corrupt entries. */
import { resolve } from "node:path";
import type { Context } from "../../context.ts";
import { jsonLine, out } from "../../output/output.ts";
import { CorruptError } from "../../../src/lib/errors.ts";
import type { Entry, EntryId, GroupId, Membership } from "../../../src/raft/mod.ts";
import { inspectDirectory, type InspectedEntry, type StoredLog } from "../../../src/storage/mod.ts";
import { decodeMembership, defaultSpace } from "../../../src/wire/mod.ts";
import { groupOfSpace } from "../../../src/recovery/survivor.ts";
import { commandsIn } from "./entry_text.ts";
import type { RequestOf } from "../index.ts";
import { scratchDirectory } from "../../../src/recovery/scratch_directory.ts";

/** Prints entries as they are read. */
export function showLog(request: RequestOf<"log show">, { runtime, output, globals }: Context): void {
  const directory = resolve(request.directory);
  inspectDirectory({ runtime, directory, scratch: scratchDirectory() }, (log) => {
    const group = groupOfSpace(log, globals.space ?? defaultSpace);
    const { first, last } = log.bounds(group);
    const from = Math.max(first, request.from ?? first);
    const end = Math.min(last, request.to ?? last);
    const to = Math.min(end, from + (request.limit ?? Infinity) - 1);
    const entries = log.entries(group, { from, to });
    if (output.mode === "json") {
      const fields = { directory, group, first_index: first, last_index: last, ...stateFields(log, group) };
      out(jsonLine({ ...fields, entries: Array.from(entries, jsonOf), more: to < end }));
      return;
    }
    const highest = { index: last, term: log.state(group)?.hardState.term ?? 0 };
    if (output.mode === "table") out(lineOf(highest, ["INDEX", "TERM", "KIND", "BYTES", "CONTENT"]));
    for (const inspected of entries)
      out(output.mode === "jsonl" ? jsonLine(jsonOf(inspected)) : lineOf(highest, cellsOf(inspected)));
    if (to < end) output.note(`${end - to} more entries, to ${end}: continue with --from ${to + 1}`);
  });
}

function stateFields(log: StoredLog, group: GroupId): Record<string, unknown> {
  try {
    const state = log.state(group);
    if (state === null) return { state_problem: "missing" };
    const { hardState, boot, membership } = state;
    return { term: hardState.term, vote: hardState.vote, boot, members: membersJson(membership) };
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return { state_problem: error.message };
  }
}

function jsonOf(inspected: InspectedEntry): Record<string, unknown> {
  if (inspected.entry === null) return { index: inspected.index, problem: inspected.problem };
  const { index, term, kind, payload } = inspected.entry;
  return { index, term, kind, bytes: payload.length, ...contentOf(inspected.entry) };
}

function contentOf(entry: Entry): Record<string, unknown> {
  try {
    switch (entry.kind) {
      case "noop":
        return {};
      case "commands":
        return { commands: commandsIn(entry).map(({ fields }) => fields) };
      case "membership":
        return { members: membersJson(decodeMembership(entry.payload)) };
    }
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return { problem: error.message };
  }
}

/** Why an entry's payload is invalid, or null. */
export function payloadErrorOf(entry: Entry): string | null {
  const { problem } = contentOf(entry);
  return typeof problem === "string" ? problem : null;
}

function membersJson({ voters, outgoing, learners }: Membership): Record<string, unknown> {
  return { voters, outgoing, learners };
}

function cellsOf(inspected: InspectedEntry): readonly string[] {
  if (inspected.entry === null) return [String(inspected.index), "", "corrupt", "", inspected.problem];
  const { index, term, kind, payload } = inspected.entry;
  return [String(index), String(term), kind, String(payload.length), contentText(inspected.entry)];
}

/** More commands than this are counted and not named. */
const commandsShownMax = 4;

/** What an entry holds, in a few words. */
export function contentText(entry: Entry): string {
  const { problem, members } = contentOf(entry);
  if (typeof problem === "string") return `corrupt: ${problem}`;
  if (members !== undefined) return JSON.stringify(members);
  if (entry.kind === "noop") return "";
  const commands = commandsIn(entry);
  const names = commands.slice(0, commandsShownMax).map(({ text }) => text);
  const more = commands.length - names.length;
  return names.join(", ") + (more > 0 ? `, and ${more} more commands` : "");
}

/** Sizes the columns by the highest index and term, so that lines can be printed before all entries are read. */
function lineOf(
  highest: EntryId,
  [index = "", term = "", kind = "", bytes = "", content = ""]: readonly string[],
): string {
  const [width, termWidth] = [Math.max(5, String(highest.index).length), Math.max(6, String(highest.term).length)];
  return (
    `${index.padStart(width)}  ${term.padStart(termWidth)}  ${kind.padEnd(10)}  ${bytes.padStart(8)}  ${content}`.trimEnd() +
    "\n"
  );
}
