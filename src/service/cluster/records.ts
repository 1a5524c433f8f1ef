/** Reads and writes cluster records from any node. A change needs the role root. */
import { written } from "../../lib/byte_writer.ts";
import { proa, ProaError } from "../../lib/errors.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { readResult, type RecordChange, writeRecordChanges } from "../../wire/mod.ts";
import { type Call, catchUp, inDefaultSpace, submit } from "../call.ts";

/** The records, including every change that was acknowledged before the call. */
export async function newestRecords(call: Call): Promise<NodeService["records"]> {
  await catchUp(call);
  return call.context.node.records;
}

/** Applies `changes` atomically. Returns false if a condition fails. Throws TOO_LARGE if the records are full. */
export async function changeRecords(call: Call, changes: readonly RecordChange[]): Promise<boolean> {
  const body = written(writeRecordChanges, changes);
  const batch = { kind: "write", consistency: "linearizable", count: 1, body } as const;
  const { status } = await submit(inDefaultSpace(call), batch, readResult);
  if (status === "ok") return true;
  if ((await newestRecords(call)).after(changes) !== "full") return false;
  throw new ProaError("TOO_LARGE", "Cannot store the change: the cluster records are full", {
    hint: ["revoke unused join tokens: ", proa`token ls`],
  });
}
