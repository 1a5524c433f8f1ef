/** The fields of the operations in batches and transactions, for their parsers and their schemas. */

/** The fields that each operation accepts besides `op`. A field of bytes also has a `name_b64` form. */
export const fieldsOfBatchOp: Readonly<Record<string, readonly string[]>> = {
  put: ["key", "key_b64", "value", "value_b64", "if_rev", "if_absent", "lease", "ttl"],
  get: ["key", "key_b64"],
  del: ["key", "key_b64", "if_rev", "prefix", "prefix_b64", "start", "start_b64", "end", "end_b64"],
};

const bytesFields = (...names: readonly string[]): readonly string[] => names.flatMap((name) => [name, `${name}_b64`]);

/** The fields that each operation allows besides `op`. */
export const fieldsOfTxnOp: Readonly<Record<string, readonly string[]>> = {
  put: [...bytesFields("key", "value"), "lease"],
  get: bytesFields("key"),
  del: bytesFields("key", "prefix", "start", "end"),
  range: [...bytesFields("prefix", "start", "end"), "limit", "keys_only"],
};

/** The fields that a comparison allows. */
export const fieldsOfComparison = [
  ...bytesFields("key", "prefix", "start", "end", "value"),
  ...["target", "is", "number", "exists"],
];
