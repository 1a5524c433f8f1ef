/** Turns the plain text of help into Markdown. */

/** Escapes the characters that are not markup in help texts. */
export function escaped(text: string): string {
  return text.replaceAll(/[\\*]|<(?=\w)/g, "\\$&");
}

/** The same with flags as code, for a cell of a table. */
export function withCode(text: string): string {
  return escaped(text)
    .replaceAll("|", "\\|")
    .replaceAll(/(?<![\w-])--[a-z][a-z-]*/g, "`$&`");
}
