/**
 * Rejects the carriage returns that a script with Windows line endings leaves in the last word of each line, and in each
 * variable that it assigns. Such a word would name another key, lock or file than the script shows.
 */
import { ProaError } from "../../src/lib/errors.ts";
import type { Environment } from "../context.ts";

/** A word of several lines is a text with its own line endings, and no name. */
function hasStrayReturn(word: string): boolean {
  return word.includes("\r") && !word.includes("\n");
}

/** The variables that are read without their surrounding whitespace, and the data that proa passes to a program. */
const exemptVariables =
  /^PROA_(?:CONNECTION|CONTEXT|ENDPOINTS|SPACE|TIMEOUT|(?:JOIN_)?TOKEN|KEY|VALUE|AUTHOR|LOCK_.*)$/;

const hint = "convert the script from Windows line endings (CRLF) to LF, for example with dos2unix";

/** Throws USAGE. The message does not quote the word, which may be a secret. */
export function rejectReturnsInWords(words: readonly string[]): void {
  const at = words.findIndex(hasStrayReturn);
  if (at === -1) return;
  const place = at === words.length - 1 ? "its last word" : `word ${at + 1} after proa`;
  throw new ProaError("USAGE", `Cannot read the command line: ${place} contains a carriage return`, {
    hint: `${hint}; if the byte is intended, write %0D in a key with --key-encoding percent, or pass a value on stdin`,
  });
}

/** Throws USAGE for a variable of proa. */
export function rejectReturnsInVariables(env: Environment): void {
  const name = Object.keys(env).find(
    (each) => each.startsWith("PROA_") && !exemptVariables.test(each) && hasStrayReturn(env[each] ?? ""),
  );
  if (name !== undefined) throw new ProaError("USAGE", `Cannot use ${name}: it contains a carriage return`, { hint });
}
