/**
 * Converts a key to a string with one UTF-16 unit per byte (latin1), so that any key can be looked up in a Map and `<`
 * orders keys by their bytes. Not for display.
 */

export function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString("latin1");
}

/** The inverse of {@link keyText}. */
export function keyBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}
