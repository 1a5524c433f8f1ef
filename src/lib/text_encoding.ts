/**
 * How the bytes of a text are encoded, and the text that they are: UTF-8, or UTF-16 in either byte order, with or without a
 * byte-order mark. Anything else is refused with its line and its cause, because a wrong guess would store wrong text.
 */

export type TextEncoding = "utf-8" | "utf-16le" | "utf-16be";

export interface TextForm {
  readonly encoding: TextEncoding;
  /** Length of the byte-order mark in front of the text. */
  readonly markBytes: number;
}

export type DecodedText =
  | { readonly ok: true; readonly text: string }
  /** `reason` completes "Cannot read FILE: ". */
  | { readonly ok: false; readonly reason: string };

/** What a line that is not UTF-8 most often is, and what to do about it. Completes "line 3 ". */
export const notUtf8 = "is not UTF-8, but probably in a code page such as Windows-1252: save it as UTF-8";

const marks: readonly (readonly [TextEncoding, readonly number[]])[] = [
  ["utf-8", [0xef, 0xbb, 0xbf]],
  ["utf-16le", [0xff, 0xfe]],
  ["utf-16be", [0xfe, 0xff]],
];

/** How much of a text tells its encoding where it has no mark. Bytes. */
export const headBytes = 1024;

/** The form of a text that begins with `head`: by its mark, else by where its zero bytes are. */
export function textFormOf(head: Uint8Array): TextForm {
  for (const [encoding, mark] of marks) {
    if (beginsWith(head, mark)) return { encoding, markBytes: mark.length };
  }
  return { encoding: unmarkedEncoding(head.subarray(0, headBytes)), markBytes: 0 };
}

const otherForms: readonly (readonly [string, readonly number[]])[] = [
  ["it is compressed with xz: unpack it with xz -d", [0xfd, 0x37, 0x7a, 0x58, 0x5a, 0x00]],
  ["it is compressed with bzip2: unpack it with bzip2 -d", [0x42, 0x5a, 0x68]],
  ["it is a zip archive or a workbook: unpack it, or save the sheet as CSV", [0x50, 0x4b, 0x03, 0x04]],
  ["it is an old Excel workbook: save the sheet as CSV", [0xd0, 0xcf, 0x11, 0xe0]],
  ["it is a PDF", [0x25, 0x50, 0x44, 0x46, 0x2d]],
  ["it is an SQLite database", [0x53, 0x51, 0x4c, 0x69, 0x74, 0x65, 0x20]],
  [
    "it is a Redis dump: see docs/guides/importing.md to import from a running Redis",
    [0x52, 0x45, 0x44, 0x49, 0x53, 0x30],
  ],
  ["it is in UTF-32: save it as UTF-8", [0xff, 0xfe, 0x00, 0x00]],
  ["it is in UTF-32: save it as UTF-8", [0x00, 0x00, 0xfe, 0xff]],
];

/** At the 16th byte of a database of bbolt, which `etcdctl snapshot save` writes. */
const boltMagic = [0xed, 0xda, 0x0c, 0xed];

/** The binary formats that a snapshot file may have, apart from proa's own. */
export function binaryFormatOf(head: Uint8Array): "bbolt" | "gzip" | "zstd" | null {
  if (beginsWith(head.subarray(16), boltMagic)) return "bbolt";
  if (beginsWith(head, [0x1f, 0x8b])) return "gzip";
  return beginsWith(head, [0x28, 0xb5, 0x2f, 0xfd]) ? "zstd" : null;
}

/** Why a file that starts with `head` is not readable text, or null if it is. Completes "Cannot read FILE: ". */
export function otherFormOf(head: Uint8Array): string | null {
  const format = binaryFormatOf(head);
  if (format === "bbolt")
    return "it is a snapshot of etcd: use proa snapshot restore, or import the output of etcdctl get -w json";
  if (format !== null) return `it is compressed with ${format}: unpack it with ${format} -d`;
  return otherForms.find(([, magic]) => beginsWith(head, magic))?.[0] ?? null;
}

/** The whole text that `bytes` are, without its mark. */
export function decodeText(bytes: Uint8Array): DecodedText {
  const plain = decoded(bytes, "utf-8");
  if (plain !== null && !plain.includes("\0"))
    return { ok: true, text: plain.startsWith("\uFEFF") ? plain.slice(1) : plain };
  const other = otherFormOf(bytes);
  if (other !== null) return { ok: false, reason: other };
  const { encoding, markBytes } = textFormOf(bytes);
  const content = bytes.subarray(markBytes);
  const text = decoded(content, encoding);
  if (text !== null) return { ok: true, text };
  if (encoding !== "utf-8") return { ok: false, reason: "it is UTF-16 with half a character in it: save it as UTF-8" };
  return { ok: false, reason: `line ${lineOfDamage(content)} ${notUtf8}` };
}

/** The lines of `text`, whatever ends them: CRLF, LF, or CR where there is no LF at all. */
export function linesOf(text: string): readonly string[] {
  return withLineFeeds(text).split("\n");
}

/** `text` with LF at the end of each line. A CR inside of a line stays. */
export function withLineFeeds(text: string): string {
  return text.includes("\n") ? text.replaceAll("\r\n", "\n") : text.replaceAll("\r", "\n");
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function decoded(bytes: Uint8Array, encoding: TextEncoding): string | null {
  try {
    const decoder = encoding === "utf-8" ? utf8 : new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
    return decoder.decode(bytes);
  } catch {
    return null; // TypeError: not in this encoding
  }
}

/** By the zeros that UTF-16 has beside each Latin letter, blank and line end. UTF-8 may hold a zero, but text around it. */
function unmarkedEncoding(head: Uint8Array): TextEncoding {
  if (head.length < 4 || !head.includes(0)) return "utf-8";
  if (isUtf16(head, 1)) return "utf-16le";
  return isUtf16(head, 0) ? "utf-16be" : "utf-8";
}

/** Whether pairs of bytes are characters, with the high byte of each at `high`. */
function isUtf16(head: Uint8Array, high: 0 | 1): boolean {
  let [latin, others] = [0, 0];
  for (let at = 0; at + 1 < head.length; at += 2) {
    const [first, second] = [head[at + high] ?? 0, head[at + 1 - high] ?? 0];
    if (first === 0 && !isPrintable(second)) return false;
    if (first === 0) latin++;
    else if (second === 0 || (isAscii(first) && isAscii(second))) others++; // of the other byte order, or two letters in UTF-8
  }
  return latin > others;
}

function isAscii(byte: number): boolean {
  return isPrintable(byte) && byte < 0x80;
}

function isPrintable(byte: number): boolean {
  return byte >= 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d;
}

/** The first line of `bytes`, from 1, that is not UTF-8. They may begin in the middle of a character. */
export function lineOfDamage(bytes: Uint8Array): number {
  let line = 1;
  const begin = bytes.subarray(0, 3).findIndex((byte) => (byte & 0xc0) !== 0x80);
  for (let start = Math.max(0, begin); start < bytes.length; line++) {
    const feed = bytes.indexOf(0x0a, start);
    const end = feed === -1 ? bytes.length : feed;
    if (decoded(bytes.subarray(start, end), "utf-8") === null) return line;
    start = end + 1;
  }
  return line;
}

function beginsWith(bytes: Uint8Array, start: readonly number[]): boolean {
  return bytes.length >= start.length && start.every((byte, at) => bytes[at] === byte);
}
