/** What the page shows, as the query of its URL. Pure. */
import { type Bytes, bytesOfText, displayText, percentEncoded, toUint8Array } from "./bytes.ts";
import { utf8Text } from "../../lib/key_text.ts";

export const defaultSpace = "default";

export interface Place {
  readonly space: string;
  /** The selected key, which may hold any bytes. */
  readonly key: Bytes | null;
  /** The time at which the keys are shown; null for the present. */
  readonly at: string | null;
}

/** Unlike `URLSearchParams`, keeps bytes that are not UTF-8, and `+`, which keys and timestamps contain. */
export function placeOf(query: string): Place {
  const bytesOf = (name: string): Bytes | null => {
    const encoded = new RegExp(`[?&]${name}=([^&]+)`).exec(query)?.[1];
    if (encoded === undefined) return null;
    return bytesOfText(encoded).replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
      String.fromCharCode(parseInt(hex, 16)),
    );
  };
  const text = (name: string): string | null => {
    const bytes = bytesOf(name);
    return bytes === null ? null : (utf8Text(toUint8Array(bytes)) ?? displayText(bytes));
  };
  return { space: text("space") ?? defaultSpace, key: bytesOf("key"), at: text("at") };
}

/** Empty, or beginning with `?`. */
export function queryOf({ space, key, at }: Place): string {
  const values = { space: space === defaultSpace ? null : bytesOfText(space), key, at: at && bytesOfText(at) };
  const parameters = Object.entries(values).flatMap(([name, value]) =>
    value === null ? [] : `${name}=${percentEncoded(value).replaceAll(/%2F|%3A/g, decodeURIComponent)}`,
  );
  return parameters.length === 0 ? "" : `?${parameters.join("&")}`;
}
