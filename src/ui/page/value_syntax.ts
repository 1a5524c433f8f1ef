/** Guesses the format of a value for the editor. The store itself treats all values as bytes. Pure. */

export type Syntax = "json" | "yaml" | "text";

/** The extension of the key decides, and otherwise the beginning of the text. */
export function syntaxOf(key: string, text: string): Syntax {
  if (/\.json$/i.test(key)) return "json";
  if (/\.ya?ml$/i.test(key)) return "yaml";
  const start = text.slice(0, 1000);
  if (/^\s*(\{|\[\s*(["[\]{\d-]|$))/.test(start)) return "json";
  return /^(#.*\r?\n|\r?\n)*(---|[\w.-]+:)(\s|$)/.test(start) ? "yaml" : "text";
}

/** Whether the value of `key` looks like JSON and parses. */
export function isJson(key: string, text: string): boolean {
  return syntaxOf(key, text) === "json" && text.trim() !== "" && jsonError(text) === null;
}

/** Why `text` is not JSON; null if it is, or is empty. */
export function jsonError(text: string): string | null {
  try {
    if (text.trim() !== "") JSON.parse(text.replace(/^\uFEFF/, ""));
    return null;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return error.message;
  }
}
