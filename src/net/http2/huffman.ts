/** Decodes the Huffman code of HPACK (RFC 7541, appendix B). Responses do not use Huffman coding. */
import { CorruptError } from "../../lib/errors.ts";

/**
 * The code length of each symbol in bits. The last symbol is EOS. The code is canonical: codes of equal length are
 * consecutive, in symbol order.
 */
const codeLengths = `
  13 23 28 28 28 28 28 28 28 24 30 28 28 30 28 28 28 28 28 28 28 28 30 28 28 28 28 28 28 28 28 28
  6 10 10 12 13 6 8 11 10 10 8 11 8 6 6 6 5 5 5 6 6 6 6 6 6 6 7 8 15 6 12 10
  13 6 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 7 8 7 8 13 19 13 14 6
  15 5 6 5 6 5 6 6 6 5 7 7 6 6 6 5 6 7 6 5 5 6 7 7 7 7 7 15 11 14 13 28
  20 22 20 20 22 22 22 23 22 23 23 23 23 23 24 23 24 24 22 23 24 23 23 23 23 21 22 23 22 23 23 24
  22 21 20 22 22 23 23 21 23 22 22 24 21 22 23 23 21 21 22 21 23 22 23 23 20 22 22 22 23 22 22 23
  26 26 20 19 22 23 22 25 26 26 26 27 27 26 24 25 19 21 26 27 27 26 27 24 21 21 26 26 28 27 27 27
  20 24 20 21 22 21 21 23 22 22 25 25 24 24 26 23 26 27 26 26 27 27 27 27 27 28 27 27 27 27 27 26
  30`
  .trim()
  .split(/\s+/)
  .map(Number);
const endOfText = 256;

/** An inner node of the code tree. Each bit leads to another node, or to a symbol, which is stored as -1 - symbol. */
type Place = [zero: number | null, one: number | null];

/**
 * For each node and each following nibble: the next node and, in the higher bits, 1 + the completed symbol. No code is
 * shorter than five bits, so a nibble completes at most one symbol.
 */
const steps = new Int32Array(256 * 16);
/** Whether a string may end at a node: only after at most seven 1 bits, which pad the last byte. */
const isEnd = new Uint8Array(256);
const failed = -1;

buildSteps(buildTree());

/** The text in `bytes` from `start` up to `end`, a character for each byte. Throws {@link CorruptError}. */
export function huffmanText(bytes: Uint8Array, start: number, end: number): string {
  let text = "";
  let place = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    const high = steps[place * 16 + (byte >> 4)] ?? failed;
    if (high === failed) throw new CorruptError("invalid Huffman code");
    if (high > 255) text += String.fromCharCode((high >> 8) - 1);
    const low = steps[(high & 255) * 16 + (byte & 15)] ?? failed;
    if (low === failed) throw new CorruptError("invalid Huffman code");
    if (low > 255) text += String.fromCharCode((low >> 8) - 1);
    place = low & 255;
  }
  if (isEnd[place] !== 1) throw new CorruptError("truncated Huffman code");
  return text;
}

/** The length of that text. Throws {@link CorruptError}. */
export function huffmanLength(bytes: Uint8Array, start: number, end: number): number {
  let length = 0;
  let place = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    const high = steps[place * 16 + (byte >> 4)] ?? failed;
    const low = high === failed ? failed : (steps[(high & 255) * 16 + (byte & 15)] ?? failed);
    if (low === failed) throw new CorruptError("invalid Huffman code");
    if (high > 255) length++;
    if (low > 255) length++;
    place = low & 255;
  }
  if (isEnd[place] !== 1) throw new CorruptError("truncated Huffman code");
  return length;
}

function buildTree(): readonly Place[] {
  const tree: Place[] = [[null, null]];
  const symbols = codeLengths.map((length, symbol) => ({ length, symbol }));
  symbols.sort((a, b) => a.length - b.length || a.symbol - b.symbol);
  let code = 0;
  let lengthBefore = 0;
  for (const { length, symbol } of symbols) {
    code *= 2 ** (length - lengthBefore);
    lengthBefore = length;
    addCode(tree, { code, length, symbol });
    code++;
  }
  return tree;
}

function addCode(tree: Place[], { code, length, symbol }: { code: number; length: number; symbol: number }): void {
  let at = 0;
  for (let bit = length - 1; bit >= 0; bit--) {
    const place = tree[at] ?? [null, null];
    const branch = (code >>> bit) & 1;
    if (bit === 0) place[branch] = -1 - symbol;
    else {
      if (place[branch] === null) place[branch] = tree.push([null, null]) - 1;
      at = place[branch] ?? 0;
    }
  }
}

function buildSteps(tree: readonly Place[]): void {
  for (let place = 0; place < tree.length; place++) {
    for (let bits = 0; bits < 16; bits++) steps[place * 16 + bits] = stepFrom(tree, place, bits);
  }
  for (let place = 0, ones = 0; ones < 8; ones++, place = tree[place]?.[1] ?? 0) isEnd[place] = 1;
}

function stepFrom(tree: readonly Place[], from: number, bits: number): number {
  let at = from;
  let completed = 0;
  for (let bit = 3; bit >= 0; bit--) {
    const next = tree[at]?.[(bits >> bit) & 1] ?? 0;
    if (next >= 0) at = next;
    else if (-1 - next === endOfText) return failed;
    else {
      completed = -next;
      at = 0;
    }
  }
  return (completed << 8) | at;
}
