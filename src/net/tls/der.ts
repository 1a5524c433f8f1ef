/** Splits DER values, for the few fields that the runtimes do not report alike or that are too many for a full parser. */

export interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
}

/** A truncated value is left out. */
export function childrenOf(parent: Pick<DerValue, "content"> | undefined): readonly DerValue[] {
  const children: DerValue[] = [];
  for (let rest = parent?.content ?? Buffer.alloc(0); rest.length >= 2;) {
    const first = rest.readUInt8(1);
    const start = first < 0x80 ? 2 : 2 + (first & 0x7f);
    const length = first < 0x80 ? first : rest.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    if (start + length > rest.length) break;
    children.push({ tag: rest.readUInt8(0), content: rest.subarray(start, start + length) });
    rest = rest.subarray(start + length);
  }
  return children;
}
