/** Removes the masking of a WebSocket frame from a client (RFC 6455 §5.3). */

/** Two views of one word, which put a masking key into the byte order of this machine. */
const maskWord = new Int32Array(1);
const maskBytes = new Uint8Array(maskWord.buffer);

/**
 * Unmasks in place. `mask` holds the four bytes of the key as a little-endian integer. The aligned part goes through an
 * `Int32Array`, which compiles to a faster loop than a `DataView`.
 */
export function unmask(bytes: Uint8Array, mask: number): void {
  const { length, byteOffset } = bytes;
  const start = Math.min(length, -byteOffset & 3);
  const wordCount = (length - start) >> 2;
  unmaskBytes(bytes, mask, 0, start);
  unmaskBytes(bytes, mask, start + 4 * wordCount, length);
  if (wordCount === 0) return;
  for (let i = 0; i < 4; i++) maskBytes[i] = maskByteAt(mask, start + i);
  const wordMask = (maskWord[0] ?? 0) | 0;
  const words = new Int32Array(bytes.buffer, byteOffset + start, wordCount);
  for (let i = 0; i < words.length; i++) words[i] = (words[i] ?? 0) ^ wordMask;
}

function unmaskBytes(bytes: Uint8Array, mask: number, start: number, end: number): void {
  for (let at = start; at < end; at++) bytes[at] = (bytes[at] ?? 0) ^ maskByteAt(mask, at);
}

function maskByteAt(mask: number, at: number): number {
  return (mask >> ((at & 3) * 8)) & 0xff;
}
