import { crc32 } from "node:zlib";

/** A record that ends with its own CRC-32. All such records of one length have the same CRC-32. */
export function sealedRecord(name: string, length = 1000): Buffer {
  const record = Buffer.alloc(length, ".");
  record.write(`<${name}>`);
  record.writeUInt32LE(crc32(record.subarray(0, -4)), length - 4);
  return record;
}
