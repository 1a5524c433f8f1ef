/** The code signature and the zip file of a release, on small made-up files. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { signAdHoc, signatureFault } from "../../scripts/code_signature.ts";
import { validlySigned, zipOf } from "../../scripts/release.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const signatureCommand = 32 + 2 * 72;
const codeBytes = 3 * 4096 + 160;

/** A Mach-O file of three pages and a bit, with two segments and a signature. */
function signedFile(): Buffer {
  const file = Buffer.alloc(codeBytes, "code").fill(0, 0, signatureCommand + 16);
  const words = (at: number, ...values: number[]): void =>
    values.forEach((value, index) => file.writeUInt32LE(value, at + 4 * index));
  words(0, 0xfeedfacf, 0x01000007, 3, 2, 3, 2 * 72 + 16);
  for (const [at, name, offset] of [[32, "__TEXT", 0] as const, [104, "__LINKEDIT", 3 * 4096] as const]) {
    words(at, 0x19, 72);
    file.write(name, at + 8);
    words(at + 40, offset, 0, 3 * 4096);
  }
  words(signatureCommand, 0x1d, 16, codeBytes, 0);
  return signAdHoc(file, "proa");
}

test("a change in any page of a signed file is detected", () => {
  expect(signatureFault(signedFile())).toBeNull();
  for (const offset of [4095, 4096, 2 * 4096 + 7, codeBytes - 1]) {
    const file = signedFile().fill(0, offset, offset + 1);
    expect(signatureFault(file)).toBe("1 of 4 page hashes are wrong");
  }
});

test("bytes that the signature does not cover are detected", () => {
  const file = signedFile();
  expect(signatureFault(Buffer.concat([file, Buffer.of(0)]))).toBe("the signature does not end with the file");
  const grown = Buffer.concat([file.subarray(0, codeBytes), Buffer.alloc(16), file.subarray(codeBytes)]);
  grown.writeUInt32LE(codeBytes + 16, signatureCommand + 8);
  expect(signatureFault(grown)).toContain(`the signature covers ${codeBytes} of ${codeBytes + 16} bytes`);
});

test("a release keeps a valid signature, replaces a wrong one, and omits a file that it cannot sign", () => {
  const notes: string[] = [];
  const check = (file: Buffer): Buffer | null => validlySigned("mac", file, (note) => notes.push(note));
  const valid = signedFile();
  expect(check(valid)).toBe(valid);
  expect(signatureFault(check(signedFile().fill(0, 5000, 5001)) ?? Buffer.of())).toBeNull();
  expect(check(signedFile().fill(0, signatureCommand, signatureCommand + 4))).toBeNull();
  expect(notes).toEqual([
    "mac: replaced the code signature with an ad-hoc signature, because 1 of 4 page hashes are wrong",
    "mac: omitted from the release, because it has no place for a signature",
  ]);
});

test("another program verifies and unpacks the zip file", () =>
  inTempDirectory(async (cwd) => {
    writeFileSync(join(cwd, "a.zip"), zipOf("proa.exe", Buffer.alloc(5000, "code")));
    const unpacked = await run("unzip", ["-p", "a.zip", "proa.exe"], { cwd });
    expect(unpacked).toEqual({ status: 0, stdout: "code".repeat(1250), stderr: "" });
  }));
