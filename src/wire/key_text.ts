/**
 * Keys as text in memory: one UTF-16 unit for each byte (latin1), so that a key of any bytes can be looked up in a Map
 * and `<` orders keys by their bytes. Never shown to anybody.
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
