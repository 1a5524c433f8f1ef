/**
 * bcrypt (Provos and Mazières, 1999) for runtimes without a native implementation. It yields to the event loop every
 * few milliseconds; the JavaScript libraries hold the event loop for 100 ms at a time.
 */
import { timingSafeEqual } from "node:crypto";
import { setImmediate } from "node:timers/promises";

const sliceMs = 2;
/** The state of Blowfish: 18 subkeys, followed by four S-boxes of 256 words. */
const subkeys = 18;
const stateWords = subkeys + 4 * 256;
const plaintext = "OrpheanBeholderScryDoubt";
/** A hash has only this much of the ciphertext. */
const hashBytes = 23;
const noSalt = new Int32Array(4);

let initialState: Promise<Int32Array> | null = null;

/** `hash` must have the form `$2b$10$`, 22 characters of salt, and 31 of ciphertext. */
export async function matchesInSlices(password: Uint8Array, hash: string): Promise<boolean> {
  const key = cycledWords(Buffer.concat([password, Uint8Array.of(0)]), subkeys);
  const salt = cycledWords(decode(hash.slice(7, 29)), subkeys);
  const state = (await (initialState ??= wordsOfPi())).slice();
  expandKey(state, key, salt);
  await repeatInSlices(2 ** Number(hash.slice(4, 6)), () => {
    expandKey(state, key, noSalt);
    expandKey(state, salt, noSalt);
  });
  const text = cycledWords(Buffer.from(plaintext), plaintext.length / 4);
  for (let i = 0; i < 64; i++) for (let at = 0; at < text.length; at += 2) encrypt(state, text.subarray(at));
  const found = Buffer.alloc(plaintext.length);
  for (const [at, word] of text.entries()) found.writeInt32BE(word, 4 * at);
  return timingSafeEqual(found.subarray(0, hashBytes), decode(hash.slice(29)));
}

/** The first `count` big-endian words of `bytes` repeated. */
function cycledWords(bytes: Uint8Array, count: number): Int32Array {
  const cycled = Buffer.alloc(4 * count, bytes);
  return Int32Array.from({ length: count }, (_, at) => cycled.readInt32BE(4 * at));
}

/** Base64 with bcrypt's alphabet. */
function decode(text: string): Uint8Array {
  const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
  const standard = text.replaceAll(/./g, (char) => `${letters}+/`.charAt(`./${letters}`.indexOf(char)));
  return Buffer.from(standard, "base64");
}

/** Blowfish starts from the fractional part of pi. Machin's formula: pi = 16 arctan(1/5) - 4 arctan(1/239). */
async function wordsOfPi(): Promise<Int32Array> {
  const bits = 32 * stateWords + 64; // the extra bits absorb the rounding errors
  let pi = 0n;
  for (const [factor, x] of [
    [16n, 5n],
    [-4n, 239n],
  ] as const) {
    let power = (factor << BigInt(bits)) / x;
    await repeatInSlices(bits / Math.log2(Number(x * x)) + 2, (n) => {
      pi += power / BigInt(2 * n + 1);
      power /= -x * x;
    });
  }
  return cycledWords(Buffer.from(pi.toString(16).slice(1), "hex"), stateWords);
}

async function repeatInSlices(count: number, step: (n: number) => void): Promise<void> {
  for (let n = 0; n < count; await setImmediate())
    for (const end = performance.now() + sliceMs; n < count && performance.now() < end;) step(n++);
}

function expandKey(state: Int32Array, key: Int32Array, salt: Int32Array): void {
  for (let at = 0; at < subkeys; at++) state[at] = (state[at] ?? 0) ^ (key[at] ?? 0);
  const block = new Int32Array(2);
  for (let at = 0; at < stateWords; at += 2) {
    block[0] = (block[0] ?? 0) ^ (salt[at & 3] ?? 0);
    block[1] = (block[1] ?? 0) ^ (salt[(at + 1) & 3] ?? 0);
    encrypt(state, block);
    state[at] = block[0];
    state[at + 1] = block[1];
  }
}

/** Encrypts the first two words of `block` in place. */
function encrypt(state: Int32Array, block: Int32Array): void {
  let left = (block[0] ?? 0) ^ (state[0] ?? 0);
  let right = block[1] ?? 0;
  for (let round = 1; round <= 16; round += 2) {
    right ^= feistel(state, left) ^ (state[round] ?? 0);
    left ^= feistel(state, right) ^ (state[round + 1] ?? 0);
  }
  block[0] = right ^ (state[17] ?? 0);
  block[1] = left;
}

function feistel(state: Int32Array, word: number): number {
  const sum = (state[subkeys + (word >>> 24)] ?? 0) + (state[subkeys + 256 + ((word >>> 16) & 255)] ?? 0);
  return ((sum ^ (state[subkeys + 512 + ((word >>> 8) & 255)] ?? 0)) + (state[subkeys + 768 + (word & 255)] ?? 0)) | 0;
}
