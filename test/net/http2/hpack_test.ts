/** Header blocks: the examples of RFC 7541, and malformed input. */
import { expect, test } from "bun:test";
import { HpackDecoder } from "../../../src/net/http2/hpack_decoder.ts";
import { encodeHeaders } from "../../../src/net/http2/hpack_encoder.ts";

const bytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex.replaceAll(" ", ""), "hex"));
const decoder = (tableBytes = 4096, listBytes = 4096): HpackDecoder =>
  new HpackDecoder({ tableBytes, listBytesMax: listBytes });
const shown = (from: HpackDecoder, hex: string): string =>
  from
    .decode(bytes(hex))
    .map(({ name, value }) => `${name}: ${value}`)
    .join("\n");

const first = ":method: GET\n:scheme: http\n:path: /\n:authority: www.example.com";

test("the decoder resolves references to headers of earlier requests (C.3 and C.4)", () => {
  for (const [one, two, three] of [
    [
      "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
      "8286 84be 5808 6e6f 2d63 6163 6865",
      "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
    ],
    [
      "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
      "8286 84be 5886 a8eb 1064 9cbf",
      "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
    ],
  ] as const) {
    const connection = decoder();
    expect(shown(connection, one)).toBe(first);
    expect(shown(connection, two)).toBe(`${first}\ncache-control: no-cache`);
    const last =
      ":method: GET\n:scheme: https\n:path: /index.html\n:authority: www.example.com\ncustom-key: custom-value";
    expect(shown(connection, three)).toBe(last);
  }
});

test("a full dynamic table evicts the oldest headers (C.6)", () => {
  const connection = decoder(256);
  shown(
    connection,
    "4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad 1718 63c7 8f0b 97c8 e9ae 82ae 43d3",
  );
  expect(shown(connection, "4883 640e ffc1 c0bf")).toMatch(
    /^:status: 307\ncache-control: private\ndate: .*\nlocation: https:/,
  );
  expect(() => connection.decode(bytes("c2"))).toThrow("invalid header table index");
});

test("header values of any length round-trip through the encoder and decoder", () => {
  const fields = ["", "x", "y".repeat(126), "z".repeat(127), "ä".repeat(300)].map((value) => ({
    name: "grpc-message",
    value,
  }));
  const all = [{ name: ":status", value: "200" }, { name: "content-type", value: "application/grpc" }, ...fields];
  expect(decoder().decode(encodeHeaders(all))).toMatchObject(all);
});

test("the decoder rejects malformed header blocks", () => {
  for (const [hex, reason] of [
    ["80", "invalid header table index"],
    ["ff ff ff ff ff ff 7f", "too large"],
    ["41 05 61", "truncated"],
    ["41 7f", "truncated"],
    ["00 81 ff 00", "truncated Huffman code"],
    ["00 84 ff ff ff ff 00", "invalid Huffman code"],
    ["3f ff ff 7f", "invalid header table size"],
    ["82 20", "invalid header table size"],
  ] as const)
    expect(() => decoder().decode(bytes(hex))).toThrow(reason);
  expect(() => decoder(4096, 100).decode(bytes("82 82 82"))).toThrow("too many headers");
});

test("header blocks that differ only in an ignored header decode to the same cached list", () => {
  const connection = new HpackDecoder({ tableBytes: 4096, listBytesMax: 4096, ignoredField: "grpc-timeout" });
  const timeout = Buffer.from("grpc-timeout").toString("hex");
  const lists = ["82 40 03 61 62 63 01 78", "82 bf", "82 c0"].map((start, i) => {
    const plain = `${start} 40 0c ${timeout} 02 ${i === 2 ? "3253" : "3153"}`; // each is kept in the table, and shifts what is there
    return connection.decode(bytes(plain));
  });
  expect(lists[0]?.map(({ name, value }) => `${name}: ${value}`)).toEqual([":method: GET", "abc: x"]);
  expect(lists[2]).toBe(lists[0]);
  expect(() => connection.decode(bytes(`40 0c ${timeout} 81 00`))).toThrow("truncated Huffman code");
});

test("a block that begins like the last one gets its own fields, and an equal block gets the same list", () => {
  const from = decoder();
  const list = from.decode(bytes("8286 84"));
  expect(from.decode(bytes("8286 84"))).toBe(list);
  expect(shown(from, "8286")).toBe(":method: GET\n:scheme: http");
  expect(shown(from, "8286 85")).toBe(":method: GET\n:scheme: http\n:path: /index.html");
  expect(shown(from, "8287 85")).toBe(":method: GET\n:scheme: https\n:path: /index.html");
  expect(from.decode(bytes("8286 84"))).toBe(list);
  expect(list).toHaveLength(3);
});
