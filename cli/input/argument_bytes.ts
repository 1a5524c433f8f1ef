/** Converts arguments to bytes. Invalid UTF-8 is rejected, because the runtime has discarded the original bytes. */
import { type Hint, ProaError } from "../../src/lib/errors.ts";

const utf8 = new TextEncoder();

/**
 * The bytes of an argument. The runtimes replace invalid UTF-8 in arguments with U+FFFD, so different arguments can
 * become equal. Such text is rejected with USAGE, and `hint` gives another way to pass it.
 */
export function argumentBytes(
  text: string,
  errorText: { readonly action: string; readonly hint: Hint },
): Uint8Array<ArrayBuffer> {
  if (!text.includes("\uFFFD")) return utf8.encode(text);
  throw new ProaError(
    "USAGE",
    `Cannot ${errorText.action}: it is not valid UTF-8, or holds the replacement character U+FFFD`,
    { hint: errorText.hint },
  );
}
