/** Reads and writes the small files that a node keeps in its data directory besides the log and the snapshots. */
import { dirname } from "node:path";
import { renameSync } from "node:fs";
import { ProaError } from "../lib/errors.ts";
import { parseJson } from "../lib/json.ts";
import { wrapFileErrors, readTextFile, createDirectory, replaceFileDurably, syncDirectory } from "./files.ts";

/** Null if the file does not exist. */
export function readStateFile(path: string): string | null {
  return wrapFileErrors(`read ${path}`, () => readTextFile(path));
}

/** Null if the file does not exist. Throws DATA_CORRUPT if `schema` rejects its content. */
export function readStateJson<T>(
  path: string,
  schema: { safeParse(json: unknown): { readonly data?: T | undefined } },
): T | null {
  const text = readStateFile(path);
  if (text === null) return null;
  const { data } = schema.safeParse(parseJson(Buffer.from(text)));
  if (data !== undefined) return data;
  throw new ProaError("DATA_CORRUPT", `${path} is corrupt, or was written by a newer version of proa`, {
    hint: "restore the file, or delete it and start the node with all of its original flags",
  });
}

/** Replaces the file atomically and durably, with mode 0600. An unchanged file is not written: the disk may be full. */
export function writeStateFile(path: string, text: string): void {
  wrapFileErrors(`write ${path}`, () => {
    if (readTextFile(path) === text) return;
    createDirectory(dirname(path));
    replaceFileDurably(dirname(path), path, text);
  });
}

/** Replaces files of one directory that belong together. Readers can see a mixture only between two renames. */
export function writeStateFiles(texts: Readonly<Record<string, string>>): void {
  const paths = Object.keys(texts);
  for (const [path, text] of Object.entries(texts)) writeStateFile(`${path}.new`, text);
  wrapFileErrors(`write ${paths.join(" and ")}`, () => {
    for (const path of paths) renameSync(`${path}.new`, path);
    syncDirectory(dirname(paths[0] ?? ""));
  });
}

/** How the node was last secured. See src/server/recorded_security.ts. */
export const securityFile = "security.json";

/** How a replica of `proa/raft` encodes values. See src/server/replica/value_encoding.ts. */
export const codecFile = "codec.json";
