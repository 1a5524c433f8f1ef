/** Decodes a field of a text line into bytes, with the escapes `\xNN`, `\t`, `\n`, `\r` and `\\`. */
import { unescapeText } from "../output/escape.ts";

/** An invalid field. The message is the end of a sentence. */
export class FieldError extends Error {}

/** `C:\temp\new` and `\\server\new`: a path whose backslashes would be taken for escapes. */
export const windowsPath = /^(?:[A-Za-z]:|\\\\[A-Za-z0-9._$-]+)\\(?!\\)/;

/** The bytes of the field `name`. Throws {@link FieldError}. */
export function escapedField(name: string, text: string): Uint8Array<ArrayBuffer> {
  if (windowsPath.test(text)) {
    throw new FieldError(
      `the ${name === "value" ? name : `${name} ${text}`} is a Windows path, whose backslashes would be escapes: write each of them twice`,
    );
  }
  const bytes = unescapeText(text);
  if (bytes !== null) return bytes;
  throw new FieldError(`a backslash in the ${name} is neither \\xNN nor \\t, \\n, \\r or \\\\: write it twice`);
}
