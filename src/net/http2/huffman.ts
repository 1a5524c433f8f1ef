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
const eosSymbol = 256;

/** An inner node of the code tree. Each bit leads to another node, or to a symbol, which is stored as -1 - symbol. */
type TreeNode = [zero: number | null, one: number | null];

/**
 * For each node and each following nibble: the next node and, in the higher bits, 1 + the completed symbol. No code is
 * shorter than five bits, so a nibble completes at most one symbol.
 */
const transitions = new Int32Array(256 * 16);
/** Whether a string may end at a node: only after at most seven 1 bits, which pad the last byte. */
const isAccepting = new Uint8Array(256);
const invalidTransition = -1;

buildTransitions(buildTree());

/** The text in `bytes` from `start` up to `end`, a character for each byte. Throws {@link CorruptError}. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  let text = "";
  let node = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    const high = transitions[node * 16 + (byte >> 4)] ?? invalidTransition;
    if (high === invalidTransition) throw new CorruptError("invalid Huffman code");
    if (high > 255) text += String.fromCharCode((high >> 8) - 1);
    const low = transitions[(high & 255) * 16 + (byte & 15)] ?? invalidTransition;
    if (low === invalidTransition) throw new CorruptError("invalid Huffman code");
    if (low > 255) text += String.fromCharCode((low >> 8) - 1);
    node = low & 255;
  }
  if (isAccepting[node] !== 1) throw new CorruptError("truncated Huffman code");
  return text;
}

/** The length of that text. Throws {@link CorruptError}. */
export function huffmanLength(bytes: Uint8Array, start: number, end: number): number {
  let length = 0;
  let node = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    const high = transitions[node * 16 + (byte >> 4)] ?? invalidTransition;
    const low =
      high === invalidTransition
        ? invalidTransition
        : (transitions[(high & 255) * 16 + (byte & 15)] ?? invalidTransition);
    if (low === invalidTransition) throw new CorruptError("invalid Huffman code");
    if (high > 255) length++;
    if (low > 255) length++;
    node = low & 255;
  }
  if (isAccepting[node] !== 1) throw new CorruptError("truncated Huffman code");
  return length;
}

function buildTree(): readonly TreeNode[] {
  const tree: TreeNode[] = [[null, null]];
  const symbols = codeLengths.map((length, symbol) => ({ length, symbol }));
  symbols.sort((a, b) => a.length - b.length || a.symbol - b.symbol);
  let code = 0;
  let previousLength = 0;
  for (const { length, symbol } of symbols) {
    code *= 2 ** (length - previousLength);
    previousLength = length;
    addCode(tree, { code, length, symbol });
    code++;
  }
  return tree;
}

function addCode(tree: TreeNode[], { code, length, symbol }: { code: number; length: number; symbol: number }): void {
  let at = 0;
  for (let bit = length - 1; bit >= 0; bit--) {
    const node = tree[at] ?? [null, null];
    const branch = (code >>> bit) & 1;
    if (bit === 0) node[branch] = -1 - symbol;
    else {
      if (node[branch] === null) node[branch] = tree.push([null, null]) - 1;
      at = node[branch] ?? 0;
    }
  }
}

function buildTransitions(tree: readonly TreeNode[]): void {
  for (let node = 0; node < tree.length; node++) {
    for (let bits = 0; bits < 16; bits++) transitions[node * 16 + bits] = transitionFrom(tree, node, bits);
  }
  for (let node = 0, ones = 0; ones < 8; ones++, node = tree[node]?.[1] ?? 0) isAccepting[node] = 1;
}

function transitionFrom(tree: readonly TreeNode[], from: number, bits: number): number {
  let at = from;
  let completed = 0;
  for (let bit = 3; bit >= 0; bit--) {
    const next = tree[at]?.[(bits >> bit) & 1] ?? 0;
    if (next >= 0) at = next;
    else if (-1 - next === eosSymbol) return invalidTransition;
    else {
      completed = -next;
      at = 0;
    }
  }
  return (completed << 8) | at;
}
