/** Prints a shell's completion script, or the completions of a line in the format that the script reads. */
import type { Context } from "../../context.ts";
import { out } from "../../output/output.ts";
import { clusterLookup } from "./cluster_lookup.ts";
import { bashCompletions, readBashLine } from "./bash_line.ts";
import { scripts } from "./scripts.ts";
import { suggest, type Completions } from "./suggestions.ts";
import { commands, type RequestOf } from "../index.ts";

export async function completion({ shell, line }: RequestOf<"completion">, context: Context): Promise<void> {
  if (line.length === 0) out(scripts[shell]);
  else await complete(shell, line, context);
}

/**
 * Prints a header (a kind, then `part` or `whole`) and the candidates. bash receives quoted lines that it can insert
 * directly. The other shells receive texts with descriptions, and quote the texts themselves.
 */
async function complete(shell: keyof typeof scripts, line: readonly string[], context: Context): Promise<void> {
  const sources = { table: commands, lookup: clusterLookup(context) };
  if (shell === "bash") {
    const [typed = "", replaced = ""] = line;
    const parsed = readBashLine(typed, replaced);
    const found = await suggest(parsed.words.slice(1), parsed.currentWord, sources);
    const texts = bashCompletions(
      found.words.map(({ text }) => text),
      parsed,
    );
    out([headerOf(found), ...texts, ""].join("\n"));
    return;
  }
  const found = await suggest(line.slice(1, -1), line.at(-1) ?? "", sources);
  // fish separates text and description with a tab, so the text must not contain one.
  const words = shell === "fish" ? found.words.filter(({ text }) => !text.includes("\t")) : found.words;
  const texts = words.flatMap(({ text, description }) =>
    shell === "fish" ? [`${text}\t${description}`] : [text, description],
  );
  out([headerOf(found), ...texts].map((text) => `${text}\0`).join(""));
}

function headerOf({ kind, isPartial }: Completions): string {
  return `${kind} ${isPartial ? "part" : "whole"}`;
}
