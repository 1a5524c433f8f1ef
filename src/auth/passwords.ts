/**
 * Password digests with scrypt (RFC 7914), which is slow and memory-hard, so that guessing is expensive. All hashing
 * passes `hash_queue.ts`, and fails with OVERLOADED if that queue is full.
 *
 *     digest   u8 1, u8 log2 of N, u8 r, u8 p, 16 random bytes, 32 bytes of scrypt
 *
 * A user from etcd keeps its bcrypt hash until the password is changed.
 */
import { randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { matchesBcrypt } from "../runtime/bcrypt.ts";
import { queueHash, type Requester } from "./hash_queue.ts";
import { isError } from "../lib/system_errors.ts";

export interface Cost {
  readonly log2N: number;
  readonly r: number;
  readonly p: number;
}

/** Characters. Normalization runs on the event loop, and takes quadratic time for a run of combining marks. */
export const passwordLengthMax = 1024;

/** Takes about 60 ms and 32 MiB. */
const defaultCost: Cost = { log2N: 15, r: 8, p: 1 };
const unknownRequester: Requester = { from: "", user: null };
const version = 1;
const headBytes = 4;
const saltBytes = 16;
const hashBytes = 32;
/** Costs 4 to 16. etcd uses 10 by default, and each step doubles the time. */
const bcryptHash = /^\$2[aby]\$(0[4-9]|1[0-6])\$[./A-Za-z\d]{53}$/;
const newBcryptCostMax = 12;

/** The expensive functions of this file, which the simulator replaces. */
export const scryptHasher = { digestOf, isPassword };
export type PasswordHasher = typeof scryptHasher;

/** The stored form of a password. Each digest is verified at the cost with which it was created. */
export async function digestOf(
  password: string,
  cost = defaultCost,
  requester = unknownRequester,
): Promise<Uint8Array> {
  const salt = randomBytes(saltBytes);
  const hash = await queueHash(requester, () => hashOf(password, salt, cost));
  return new Uint8Array(Buffer.concat([Uint8Array.of(version, cost.log2N, cost.r, cost.p), salt, hash]));
}

/** Whether `password` matches `digest`. An empty digest takes equally long, so timing does not reveal user names. */
export function isPassword(password: string, digest: Uint8Array, requester = unknownRequester): Promise<boolean> {
  return queueHash(requester, () => matches(password, digest));
}

async function matches(password: string, digest: Uint8Array): Promise<boolean> {
  const text = Buffer.from(digest).toString("latin1");
  if (bcryptHash.test(text)) return matchesBcrypt(password, text);
  if (password.length > passwordLengthMax) return matches("", new Uint8Array(0));
  const [found, log2N = 0, r = 0, p = 0] = digest;
  // Format (0.1.0): a stored digest may have invalid or excessive parameters. Such a digest matches no password.
  const isCostAllowed = log2N >= 1 && log2N <= defaultCost.log2N && r === defaultCost.r && p === defaultCost.p;
  const isKnown = found === version && digest.length === headBytes + saltBytes + hashBytes && isCostAllowed;
  const salt = isKnown ? digest.subarray(headBytes, headBytes + saltBytes) : new Uint8Array(saltBytes);
  const hash = await hashOf(password, salt, isKnown ? { log2N, r, p } : defaultCost);
  return isKnown && timingSafeEqual(hash, digest.subarray(headBytes + saltBytes));
}

/** The cost of a bcrypt hash that can be verified; null for any other digest. */
export function bcryptCostOf(digest: Uint8Array): number | null {
  const [, cost] = bcryptHash.exec(Buffer.from(digest).toString("latin1")) ?? [];
  return cost === undefined ? null : Number(cost);
}

/** Whether a client may store `digest`: it is what {@link digestOf} produces by default, or a bcrypt hash of similar cost. */
export function isStandardDigest(digest: Uint8Array): boolean {
  if ((bcryptCostOf(digest) ?? Infinity) <= newBcryptCostMax) return true;
  const head = [version, defaultCost.log2N, defaultCost.r, defaultCost.p];
  return digest.length === headBytes + saltBytes + hashBytes && head.every((byte, at) => digest[at] === byte);
}

function hashOf(password: string, salt: Uint8Array, { log2N, r, p }: Cost): Promise<Uint8Array> {
  const options = { N: 2 ** log2N, r, p, maxmem: 256 * 2 ** defaultCost.log2N * r };
  return new Promise((resolve, reject) => {
    // Different systems encode the same characters as different code points.
    scrypt(password.normalize("NFKC"), salt, hashBytes, options, (error, hash) => {
      if (isError(error)) reject(error);
      else resolve(hash); // Bun passes undefined, not null
    });
  });
}
