/**
 * Marks the keys that are named by their lease in the formats that cannot hold a lease, so that an import skips those keys.
 * A mark does not change the data that another program reads from the export.
 */
import type { Pair } from "./pair.ts";
import { visitNames } from "../input/json_names.ts";
import { percentEncode } from "../../src/lib/key_text.ts";

/** Holds the comments of a directory. */
export const marksFileName = "..proa-leased";

const commentStart = "# proa kv import skips this leased key: ";
const comments = new RegExp(`^${commentStart}(\\S*)`, "gm");

/** A line for YAML, `.env` or {@link marksFileName}. `name` is the key without the exported prefix. */
export function markComment(name: Uint8Array): string {
  return `${commentStart}${percentEncode(name)}\n`;
}

/** JSON has no comments, so the last digit of the lease ID is written as an escape, which no serializer does by itself. */
export function markedJsonName(id: string): string {
  return `${id.slice(0, -1)}\\u00${Buffer.from(id.slice(-1)).toString("hex")}`;
}

/** The marks of one input. */
export class LeaseMarks {
  private readonly names = new Set<string>();

  /** The names in `text` are relative to `prefix`. */
  readComments(text: string, prefix = ""): this {
    if (!text.includes(commentStart)) return this;
    for (const [, name = ""] of text.matchAll(comments)) this.names.add(percentEncode(Buffer.from(prefix)) + name);
    return this;
  }

  /** `text` must be valid JSON. */
  readJson(text: string): this {
    if (!/\\u00[36]\d"/.test(text)) return this;
    visitNames(text, 1, ({ path, written }) => {
      if (/^-?[\da-f]+\\u00(?:3\d|6[1-6])$/.test(written)) this.names.add(percentEncode(Buffer.from(path.join("/"))));
    });
    return this;
  }

  readonly apply = (pair: Pair): Pair =>
    this.names.size > 0 && this.names.has(percentEncode(pair.command.key)) ? { ...pair, dropped: "lock" } : pair;
}
