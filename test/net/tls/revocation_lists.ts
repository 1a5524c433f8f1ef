/** Encodes certificate revocation lists (RFC 5280 §5.1). proa does not verify their signatures, so they have none. */

export interface ListFields {
  readonly issuer?: string;
  readonly serials: readonly bigint[];
  /** Version 2 adds a version number, and extensions to the list and its entries. */
  readonly hasExtensions?: boolean;
  /** The tags of `thisUpdate` and of the optional `nextUpdate`: 0x17 before the year 2050, and 0x18 from then on. */
  readonly timeTags?: readonly number[];
}

export function revocationList({
  issuer = "ca",
  serials,
  hasExtensions = false,
  timeTags = [0x17],
}: ListFields): Buffer {
  const sequence = (...parts: Buffer[]): Buffer => der(0x30, ...parts);
  const oid = (hex: string): Buffer => der(0x06, Buffer.from(hex, "hex"));
  const time = (tag: number): Buffer => der(tag, Buffer.from(`${tag === 0x17 ? 24 : 2050}0101000000Z`));
  const optional = (part: Buffer): Buffer[] => (hasExtensions ? [part] : []);
  const extension = (id: string, value: Buffer): Buffer => sequence(sequence(oid(id), der(0x04, value)));
  const algorithm = sequence(oid("2a8648ce3d040302"));
  const reason = optional(extension("551d15", der(0x0a, Buffer.of(1))));
  const entries = serials.map((serial) => sequence(integer(serial), time(0x17), ...reason));
  const signed = sequence(
    ...optional(integer(1n)),
    algorithm,
    sequence(der(0x31, sequence(oid("550403"), der(0x0c, Buffer.from(issuer))))),
    ...timeTags.map(time),
    ...(entries.length > 0 ? [sequence(...entries)] : []),
    ...optional(der(0xa0, extension("551d14", integer(1n)))),
  );
  return sequence(signed, algorithm, der(0x03, Buffer.alloc(8)));
}

/** Big-endian, without leading zero bytes. */
export function bytesOf(number: bigint | number): Buffer {
  const hex = number.toString(16);
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, "hex");
}

/** The shortest two's complement. */
export function integer(number: bigint): Buffer {
  let bits = 8;
  while (BigInt.asIntN(bits, number) !== number) bits += 8;
  return der(
    0x02,
    Buffer.from(
      BigInt.asUintN(bits, number)
        .toString(16)
        .padStart(bits / 4, "0"),
      "hex",
    ),
  );
}

export function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const length = bytesOf(content.length);
  return Buffer.concat([Buffer.of(tag, ...(content.length < 0x80 ? [] : [0x80 + length.length])), length, content]);
}
