/** The frozen data in test/released. Its README describes each sample. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { execFileSync } from "./child_process.ts";

/** Each has a folder with whole clusters. */
export const sampledReleases = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"] as const;

export type SampledRelease = (typeof sampledReleases)[number];

export function isSince(release: SampledRelease, first: SampledRelease): boolean {
  return sampledReleases.indexOf(release) >= sampledReleases.indexOf(first);
}

export function releasesSince(first: SampledRelease): SampledRelease[] {
  return sampledReleases.filter((release) => isSince(release, first));
}

export function samplePath(name: string): string {
  return join(import.meta.dirname, "..", "released", name);
}

export function sampleText(name: string): string {
  return readFileSync(samplePath(name), "utf8").trim();
}

export function sampleJson(name: string) {
  return JSON.parse(sampleText(name));
}

export function unpackSample(archive: string, directory: string): void {
  execFileSync("tar", ["-xzf", samplePath(archive), "-C", directory]);
}

/** The lines of an export except the first, whose revision a restore raises. */
export function exportedKeys(text: string): readonly string[] {
  return text.trim().split("\n").slice(1);
}

/** The revisions of `kv history --json` without their undo commands, whose text may change. */
export function revisionsOf({ revisions }): readonly object[] {
  return revisions.map(({ undo: _, ...revision }) => revision);
}
