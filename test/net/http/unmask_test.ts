import { expect, test } from "bun:test";
import { unmask } from "../../../src/net/http/unmask.ts";

test("a payload is unmasked at every alignment and length, and the bytes around it stay unchanged", () => {
  const key = Buffer.from([0x81, 0x02, 0x7f, 0xf4]);
  const masked = Uint8Array.from({ length: 24 }, (_, at) => at * 37);
  for (let start = 0; start < 8; start++) {
    for (let end = start; end <= masked.length; end++) {
      const bytes = masked.slice();
      unmask(bytes.subarray(start, end), key.readInt32LE());
      const isPayload = (at: number): boolean => at >= start && at < end;
      expect(bytes).toEqual(masked.map((byte, at) => (isPayload(at) ? byte ^ key.readUint8((at - start) % 4) : byte)));
    }
  }
});
