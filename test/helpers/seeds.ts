/** The seeds of randomized tests. Each change of the sources gets new ones, and the same sources always get the same. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";

/** `FUZZ_SEED` if it is set. Otherwise a multiple of 1,000 that is drawn from the hash of `src`. */
export const firstSeed = Number(process.env["FUZZ_SEED"] ?? 1000 * (1 + (hashOfSources() % 2_000_000)));
if (!Number.isSafeInteger(firstSeed)) throw new Error("FUZZ_SEED must be an integer");

function hashOfSources(): number {
  const sources = new URL("../../src/", import.meta.url);
  const names = readdirSync(sources, { recursive: true, encoding: "utf8" }).map((name) => name.replaceAll("\\", "/"));
  const hash = createHash("sha256");
  for (const name of names.sort()) {
    const isGenerated = name === "ui/bundle.ts";
    if (/\.tsx?$/.test(name) && !isGenerated) hash.update(`${name}\0`).update(readFileSync(new URL(name, sources)));
  }
  return hash.digest().readUInt32BE();
}
