/** The types and the deployment with which a branch of a transaction may end, and their encoding. */
import type { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { decode } from "../../lib/bytes/codec.ts";
import type { Random } from "../../lib/random.ts";
import { type KeyType, valueTypes } from "../../lib/documents/value_types.ts";
import * as wire from "../../wire/mod.ts";
import { happens, pick, sample } from "../run/random_draws.ts";

/** A null type removes the record of the key. */
export interface TypeEntry {
  readonly key: string;
  readonly type: KeyType | null;
}

export interface Records {
  readonly types?: readonly TypeEntry[] | undefined;
  readonly deployment?: DeploymentRecord | undefined;
}

/** With `restores` above 0, a rollback to the deployment of that number. Otherwise, with a `subject`, the result of its check. */
export interface DeploymentRecord extends Pick<wire.DeploymentOperation, "restores" | "subject" | "check"> {
  readonly prefix: string;
  readonly undoneTo?: number;
}

/** The keys of a run with records. Some of them are also prefixes. */
export const nestedKeys = ["a", "a/", "a/a", "a/b", "a/b/a", "b/a"];
/** They nest and overlap. */
export const deployedPrefixes = ["a/", "a/", "a/", "a/b", "a/b/", "a", "b/"];

/** Some of the `revisions` should be deployments. */
export function drawRecords(random: Random, keys: readonly string[], revisions: readonly number[]): Records {
  const entryOf = (key: string): TypeEntry => ({ key, type: happens(random, 0.2) ? null : drawType(random) });
  // The last key never exists, like that of a null.
  const typed = sample(random, [...keys, "a/n"], random.integer(1, 3)).toSorted();
  const prefix = happens(random, 0.02) ? "" : pick(random, deployedPrefixes);
  return {
    ...(happens(random, 0.6) && { types: typed.map(entryOf) }),
    ...(happens(random, 0.7) && { deployment: drawDeployment(random, prefix, revisions) }),
  };
}

function drawDeployment(random: Random, prefix: string, revisions: readonly number[]): DeploymentRecord {
  const restores = happens(random, 0.25) ? pick(random, [1, 2, 3, 4, 5, wire.restoresNone]) : 0;
  if (revisions.length === 0 || happens(random, 0.7))
    return { prefix, restores, ...(happens(random, 0.6) && { check: "pending" }) };
  return { prefix, restores, subject: pick(random, revisions), check: pick(random, ["failed", "accepted"] as const) };
}

function drawType(random: Random): KeyType {
  const positions = (): readonly number[] => pick(random, [[], [], [], [0], [0, 2]]);
  return { type: pick(random, valueTypes), slashes: positions(), numbers: positions() };
}

export function writeRecords(branch: ByteWriter, { types, deployment }: Records = {}): void {
  const changes = types?.map(({ key, type }) => ({ key: wire.keyBytes(key), type }));
  if (changes !== undefined) wire.writeTypeChanges(branch, changes);
  if (deployment !== undefined)
    wire.writeDeployment(branch, { undoneTo: 0, ...deployment, prefix: wire.keyBytes(deployment.prefix) });
}

export function isRecordKind(kind: wire.CommandKind): boolean {
  return kind === "types" || kind === "deployment";
}

export function recordsIn(branch: Uint8Array): Records {
  let records: Records = {};
  for (const cursor = new wire.CommandCursor(branch); cursor.next();) {
    if (cursor.kind === "types") {
      const types = decode(wire.typeChanges, cursor.body()).map(({ key, type }) => ({ key: wire.keyText(key), type }));
      records = { ...records, types };
    } else if (cursor.kind === "deployment") {
      const { prefix, undoneTo, ...others } = decode(wire.deploymentOperation, cursor.body());
      records = {
        ...records,
        deployment: { prefix: wire.keyText(prefix), ...others, ...(undoneTo > 0 && { undoneTo }) },
      };
    }
  }
  return records;
}

/** The number of operations that encode the records. */
export function countOf(records: Records = {}): number {
  return Object.values(records).filter((one) => one !== undefined).length;
}
