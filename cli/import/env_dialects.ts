/**
 * Finds the values of a `.env` file on which shells, `docker --env-file` and the dotenv libraries disagree. Quotes around
 * a value, a comment after " # " and `\n` in double quotes are not reported, because all dotenv libraries agree on them.
 */

export const envNoteTexts = {
  keptBackslash: "a backslash was kept, although other programs read it as an escape",
  decodedEscape: "an escape was decoded, although other programs keep its backslash",
  expansion: "a $, ~ or backtick was kept, although other programs expand it",
  marker: "a # or ; was kept, although other programs end the value there",
  comment: "a comment was removed, although other programs keep it in the value",
  innerQuotes: "quotes inside the value were kept, although a shell removes them",
  backticks: "backticks were read as quotes, although other programs keep them or run the text",
  blanks: "blanks around the value were removed, although docker --env-file keeps them",
  assignment: "a second NAME=VALUE was kept in the value, although a shell reads it as another variable",
  joined: "lines without quotes were joined, although other programs read only the first",
} as const;

export type EnvNote = keyof typeof envNoteTexts;

const expansion = /\$[\w{($!@#*?-]|`/;

/** `written` is all text after the equals sign, and `value` is what proa stores. */
export function notesOfUnquoted(written: string, value: string): readonly EnvNote[] {
  const comment = written.includes("\n") ? "" : written.trimStart().slice(value.length);
  return present({
    keptBackslash: value.includes("\\"),
    expansion: expansion.test(value) || /^~(?:\/|$)/.test(value),
    marker: /#|\s;/.test(value),
    comment: /^\s*#+[^#\s]/.test(comment) || written.startsWith("#") !== value.startsWith("#"),
    innerQuotes: /["']/.test(value),
    blanks: !comment.includes("#") && written !== written.trimEnd(),
    assignment: /\s[A-Za-z_]\w*=/.test(value),
    joined: written.includes("\n"),
  });
}

/** `content` is the text between the quotes, and `rest` follows the closing quote. */
export function notesOfQuoted(quote: string, content: string, rest: string): readonly EnvNote[] {
  if (quote === "`") return ["backticks"];
  const comment = rest.startsWith("#");
  if (quote === "'") {
    // python-dotenv decodes two backslashes, and some tools write a line feed as \n here.
    return present({ keptBackslash: /\\[\\n]/.test(content), decodedEscape: content.includes("'"), comment });
  }
  const escaped = Array.from(content.matchAll(/\\(.)/gs), ([, character]) => character).join("");
  return present({
    keptBackslash: /[^nrt"\\$`]/.test(escaped),
    decodedEscape: /[t"\\$`]/.test(escaped),
    expansion: expansion.test(content.replace(/\\./gs, " ")),
    comment,
  });
}

function present(found: Partial<Record<EnvNote, boolean>>): readonly EnvNote[] {
  return (Object.keys(found) as EnvNote[]).filter((note) => found[note] === true);
}
