/** The schemas of the routes for keys, transactions, leases and watches. Their handlers use faster parsers. */
import { z } from "zod";
import * as parts from "./schema_parts.ts";
import { valueTypes } from "../lib/documents/value_types.ts";
import { errorBody } from "./responses.ts";
import { batchFields, comparisonFields, type Fields, shapeOf, txnFields } from "./operation_fields.ts";

const { bytes, duration, number, text } = parts;

const versionFields = { create_revision: number, mod_revision: number, version: number, lease: number };
const keyValue = z.object({ ...bytes("key"), ...bytes("value"), ...versionFields });

export const writeResult = z.object({
  revision: number,
  mod_revision: number,
  lease: number.optional().describe("the lease that was granted, if the request had a ttl"),
});
export const deleteResult = z.object({ revision: number, deleted: number });

export const page = z.object({
  revision: number,
  at_revision: number.optional().describe("with at: the revision that was read; pass it as revision for the next page"),
  at_time: z.string().optional().describe("with at: the second that was read, in RFC 3339"),
  count: number.optional().describe("with count: the number of keys in the whole range"),
  applied: number,
  kvs: z.array(keyValue),
  more: z.boolean(),
  next: text.optional().describe("the percent-encoded start of the page that follows"),
});

export const typedDocument = z.record(z.string(), z.unknown()).describe("the header X-Proa-Revision has its revision");

export const digest = z.object({
  node_id: z.int(),
  revision: number,
  count: number,
  sha256: text.describe("of the keys, mod revisions and values of the page"),
  last: text.nullable().describe("the percent-encoded last key of the page"),
  more: z.boolean(),
});

const time = text.optional().describe("the second of the write, in RFC 3339; absent if unknown");
const authorText = "the user who wrote it, or lease:expiry if a lease expired";
const noAuthorText = "without users, or before feature level 8";
const author = text.optional().describe(`${authorText}; absent ${noAuthorText}`);
const annotation = {
  message: text.optional().describe("why the revision was written; absent if its writer gave no message"),
  deployment: z.literal(true).optional().describe("present if an apply wrote the revision, from feature level 9 on"),
};

export const history = z.object({
  revision: number,
  compacted_revision: number,
  applied: number,
  ...bytes("key"),
  versions: z.array(
    z.union([
      z.object({ ...versionFields, ...bytes("value"), time, author, ...annotation }),
      z.object({ mod_revision: number, deleted: z.literal(true), time, author, ...annotation }),
    ]),
  ),
  more: z.boolean(),
  below: number.optional().describe("the cursor for older versions, if there are more"),
});

function operations(table: Readonly<Record<string, Fields>>): z.ZodType {
  return z.union(
    Object.entries(table).map(([op, fields]) => z.strictObject({ op: z.literal(op), ...shapeOf(fields, parts) })),
  );
}

export const batch = z.strictObject({ ops: z.array(operations(batchFields)).min(1) });

export const batchResults = z.object({
  results: z.array(
    z.union([
      z.object({ ok: z.literal(false), ...errorBody.shape }),
      z.object({ ok: z.literal(true), ...writeResult.shape }),
      z.object({ ok: z.literal(true), ...deleteResult.shape }),
      z.object({ ok: z.literal(true), ...bytes("value"), ...versionFields }),
    ]),
  ),
});

const typeRecord = {
  ...bytes("key"),
  type: z.enum(valueTypes).describe("text is no type, and a null has no key"),
  slashes: z
    .array(number)
    .optional()
    .describe("the slashes of the key that belong to a name, counted from its end, from 0"),
  numbers: z
    .array(number)
    .optional()
    .describe("the strings in the JSON of the value that spell a number, counted from 0"),
};

export const typePage = z.object({
  revision: number,
  types: z.array(z.object(typeRecord)),
  more: z.boolean(),
  next: text.optional().describe("the percent-encoded start of the page that follows"),
});

export const txn = z.strictObject({
  compare: z.array(z.strictObject(shapeOf(comparisonFields, parts))).optional(),
  then: z.array(operations(txnFields)).optional(),
  else: z.array(operations(txnFields)).optional(),
  types: z
    .array(z.strictObject(typeRecord))
    .optional()
    .describe("the types to record if the then branch changes a key"),
  rollback: z
    .strictObject({ ...bytes("prefix"), restores: z.int().nonnegative() })
    .optional()
    .describe("the deployment that is in effect again if the then branch changes a key"),
});

export const txnResult = z.object({
  succeeded: z.boolean().describe("whether all comparisons held, so that the then branch ran"),
  revision: number,
  results: z.array(
    z.union([
      z.object({ op: z.literal("put"), mod_revision: number }),
      z.object({ op: z.literal("del"), deleted: number }),
      z.object({ op: z.literal("get"), found: z.literal(true), ...bytes("value"), ...versionFields }),
      z.object({ op: z.literal("get"), found: z.literal(false) }),
      z.object({ op: z.literal("range"), kvs: z.array(keyValue), more: z.boolean(), next: text.optional() }),
      z.object({ op: z.literal("omitted") }),
    ]),
  ),
});

/** The body of `POST /v1/leases`. */
export const grant = z.strictObject({ ttl: duration, id: z.int().positive().optional() });
export const grantResult = z.object({ id: number, ttl_ms: number, revision: number });

const lease = {
  id: number,
  ttl_ms: number,
  remaining_ms: number.describe("by the clock of the leader"),
  bound: z.boolean().describe("whether it was granted with a put, and ends with its last key"),
  key_count: number,
};

export const leasePage = z.object({
  revision: number,
  ...lease,
  keys: z.array(z.object(bytes("key"))),
  more: z.boolean(),
  next: text.optional().describe("the percent-encoded start of the page that follows"),
});

export const leasesPage = z.object({
  revision: number,
  count: number,
  leases: z.array(z.object(lease)),
  more: z.boolean(),
  next: number.optional().describe("the value of the parameter after for the next page"),
});

const version = z.object({ ...bytes("value"), ...versionFields });

const putEvent = { type: z.literal("put"), ...bytes("key"), ...version.shape, previous: version.optional() };
const deleteEvent = { type: z.literal("delete"), ...bytes("key"), mod_revision: number, previous: version.optional() };

export const rangeHistory = z.object({
  revision: number,
  compacted_revision: number,
  applied: number,
  revisions: z.array(
    z.object({
      revision: number,
      author: text.nullable().describe(`${authorText}; null ${noAuthorText}`),
      time,
      ...annotation,
      events: z.array(z.union([z.object(putEvent), z.object(deleteEvent)])),
    }),
  ),
  more: z.boolean().describe("whether older changes may exist; the page can be empty nevertheless"),
  below: number.optional().describe("the cursor for older changes, with skip"),
  skip: number.optional().describe("present if the page ends inside a revision"),
});

const deploymentRecord = {
  ...bytes("prefix"),
  revision: number,
  time,
  author: text.nullable().describe("the user who wrote it; null without users"),
  message: annotation.message,
};

export const deploymentList = z.object({
  deployments: z.array(
    z.object({
      ...deploymentRecord,
      number: number.describe("counts the deployments of the prefix, from 1"),
      status: z.enum(["current", "rolled_back", "superseded"]).describe("current for the deployment in effect"),
      check_failed: z.boolean().optional().describe("set if it has failed the check of kv apply --check"),
    }),
  ),
  rollbacks: z.array(
    z.object({ ...deploymentRecord, restores: number.describe("the number of a deployment, or 0 for none") }),
  ),
  ownership: z.array(
    z.object({
      prefix: deploymentRecord.prefix,
      prefix_b64: deploymentRecord.prefix_b64,
      from: number.describe("the revision at which the prefix became the owner of its keys"),
      to: number.optional().describe("the revision at which that ended"),
    }),
  ),
});

const watchAuthor = {
  author: text.optional().describe(`${authorText}; absent if none, and in the initial state`),
  ...annotation,
};

/** The data of an event of `/v1/watch`. */
export const watchedRevision = z.object({
  revision: number,
  events: z
    .array(z.union([z.object({ ...putEvent, ...watchAuthor }), z.object({ ...deleteEvent, ...watchAuthor })]))
    .optional()
    .describe("none in an event named progress"),
  initial: z.literal(true).optional().describe("these keys are the initial state at this revision"),
  more: z.literal(true).optional().describe("the revision continues in the next event"),
});
