/** Parses the JSON that `JSON.parse` rejects: removes comments and trailing commas, or locates the syntax error. */
import { parse, type Token } from "@humanwhocodes/momoa";
import { badLine } from "./pair.ts";
import { jsonProblemOf } from "../../src/runtime/library_errors.ts";

export interface JsonSyntaxError {
  /** Counted from 1 within the text. */
  readonly line: number;
  readonly reason: string;
}

/** `text` as strict JSON, with each value on its original line. `text` begins on `firstLine`. Throws USAGE. */
export function strictJson(text: string, firstLine: number): string {
  const tokens = tokensOf(text);
  if ("reason" in tokens) throw badLine(firstLine + tokens.line - 1, tokens.reason);
  const kept = tokens.filter(({ type }) => !type.endsWith("Comment"));
  let line = 1;
  return kept
    .map(({ type, loc: { start, end } }, at) => {
      const lineFeeds = "\n".repeat(start.line - line);
      line = start.line;
      const isTrailing = type === "Comma" && ["RBrace", "RBracket"].includes(kept[at + 1]?.type ?? "");
      return isTrailing ? lineFeeds : lineFeeds + text.slice(start.offset, end.offset);
    })
    .join("");
}

/** Throws USAGE for a syntax error above the last line of an unfinished value, such as a missing quote. */
export function rejectEarlyError(text: string, firstLine: number): void {
  const error = tokensOf(text);
  if ("reason" in error && error.line < text.trimEnd().split("\n").length)
    throw badLine(firstLine + error.line - 1, error.reason);
}

function tokensOf(text: string): readonly Token[] | JsonSyntaxError {
  try {
    return parse(text, { mode: "jsonc", allowTrailingCommas: true, tokens: true }).tokens ?? [];
  } catch (error) {
    if (error instanceof RangeError) return { line: 1, reason: "it is nested too deeply" };
    if (!(error instanceof Error && "line" in error && "column" in error)) throw error;
    const cause = jsonProblemOf(error).replace(/ '.*/s, ""); // the parser quotes the unexpected text
    return { line: Number(error.line), reason: `it is not JSON: ${cause} at column ${Number(error.column)}` };
  }
}
