/** Shell quoting for printed commands that contain a path or a key, so that they can be pasted. */

/** The line that a POSIX shell splits into `words`. */
export function quoteLine(words: readonly string[]): string {
  return words.map(quoteWord).join(" ");
}

/** Quotes a word for any POSIX shell. A word without special characters is returned unchanged. */
export function quoteWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
