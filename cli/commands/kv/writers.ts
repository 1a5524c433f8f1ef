/** Says who has written a key, when and why. */
import { escapeText } from "../../output/escape.ts";
import { localTimeText } from "../../output/local_time.ts";
import type { Conflict } from "../../../src/client/apply/conflicts.ts";
import { timeText } from "../../../src/lib/time/moment.ts";

type Write = Omit<Conflict, "key">;

/** Follows the name of the key, as in `was written by ada at … (revision 3): "Raise the pool"`. */
export function writeText({ kind, author, timeMs, revision, message }: Write): string {
  const by = author === null ? "" : ` by ${escapeText(author)}`;
  const at = timeMs === null ? "" : ` at ${localTimeText(timeMs)}`;
  const why = message === undefined ? "" : `: ${messageText(message)}`;
  return `was ${kind === "put" ? "written" : "deleted"}${by}${at} (revision ${revision})${why}`;
}

/** `key` has the fields that name the key. */
export function writeJson({ kind, revision, author, timeMs, message }: Write, key: object = {}): object {
  return { type: kind, ...key, revision, author, time: timeMs === null ? undefined : timeText(timeMs), message };
}

/** A name is quoted if it could be taken for the lack of an author. */
export function authorText(author: string | null): string {
  if (author === null) return "(no author)";
  return /^(?:-$|[("])/.test(author) ? `"${escapeText(author)}"` : escapeText(author);
}

/** The author as a field of a line in a pipe. */
export function authorField(author: string | null): string {
  return author === null ? "-" : authorText(author);
}

/** One line in quotes, which no message can end early. */
export function messageText(message: string): string {
  return `"${escapeText(message).replaceAll('"', '\\"')}"`;
}

export const statusTexts = { current: "in effect", rolled_back: "rolled back", superseded: "superseded" } as const;
