/**
 * Pure helpers for byte strings. A key is a string with one character per byte, so order and prefixes match its bytes.
 */
import type { KeyItem, Version } from "./shapes.ts";
import { utf8Text } from "../../lib/key_text.ts";

export type Bytes = string;

const encoder = new TextEncoder();

export function bytesOfText(text: string): Bytes {
  return fromUint8Array(encoder.encode(text));
}

/** A loop, because `Uint8Array.from` blocks the page for about a second on the largest value. */
export function toUint8Array(bytes: Bytes): Uint8Array<ArrayBuffer> {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export function fromUint8Array(bytes: Uint8Array): Bytes {
  let text = "";
  for (const byte of bytes) text += String.fromCharCode(byte);
  return text;
}

export function keyOf({ key, key_b64: coded }: KeyItem): Bytes {
  return key === undefined ? atob(coded ?? "") : bytesOfText(key);
}

export function valueOf({ value, value_b64: coded }: Version): Uint8Array<ArrayBuffer> {
  return value === undefined ? toUint8Array(atob(coded ?? "")) : encoder.encode(value);
}

/** Encodes bytes for a URL query. */
export function percentEncoded(bytes: Bytes): string {
  return bytes.replaceAll(
    /[^\w.~-]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`,
  );
}

const namedEscapes: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Formats bytes for one line. Control characters and invalid UTF-8 are escaped, as in `\x1F`. */
export function displayText(bytes: Bytes): string {
  const text = utf8Text(toUint8Array(bytes));
  const escaped = (character: string): string =>
    namedEscapes[character] ?? `\\x${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  return text === null ? bytes.replaceAll(/[^ -~]/g, escaped) : text.replaceAll(/[\0-\x1F\x7F]/g, escaped);
}

/** The first key after all keys that begin with `prefix`; null if there is none. */
export function prefixEnd(prefix: Bytes): Bytes | null {
  const kept = prefix.replace(/\xFF+$/, "");
  if (kept === "") return null;
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

/** Eight bytes per line: offset, hexadecimal and ASCII. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 8) {
    const row = bytes.subarray(at, at + 8);
    const hex = Array.from(row, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = fromUint8Array(row).replaceAll(/[^ -~]/g, "·");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex.padEnd(23)}  ${text}`);
  }
  return lines.join("\n");
}
