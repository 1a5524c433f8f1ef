/** Implements `proa kv put`: writes one value, optionally with a condition or a lease. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { typedKey } from "../../input/key_encoding.ts";
import type { KeyEncoding } from "../../input/key_encoding.ts";
import { usageError } from "../../parser/usage_error.ts";
import { typedValue } from "../../input/typed_value.ts";
import { putKey } from "../../../src/client/http/kv_requests.ts";
import type { Condition, Hanging } from "../../../src/client/http/kv_requests.ts";
import { revisionCondition } from "./condition.ts";

export interface PutRequest {
  readonly key: string;
  readonly value: string;
  readonly ifAbsent: boolean;
  readonly ifRev: number | undefined;
  readonly ttl: number | undefined;
  readonly lease: number | undefined;
  readonly requestId: string | undefined;
  readonly keyEncoding: KeyEncoding;
}

export async function put(request: PutRequest, context: Context): Promise<void> {
  if (request.ifAbsent && request.ifRev !== undefined)
    throw usageError("kv put", "--if-absent and --if-rev are mutually exclusive");
  if (request.ttl !== undefined && request.lease !== undefined)
    throw usageError("kv put", "--ttl and --lease are mutually exclusive");
  const key = typedKey({ text: request.key, encoding: request.keyEncoding, verb: "put" });
  const condition: Condition = request.ifAbsent ? { kind: "absent" } : revisionCondition(request.ifRev);
  const value = typedValue(request.value);
  const written = await putKey(clientOf(context), {
    key,
    value,
    condition,
    hanging: hangingOf(request),
    requestId: request.requestId,
  });
  const granted = written.lease === undefined ? "" : ` lease=${written.lease}`;
  context.output.confirmation(written, `ok rev=${written.revision}${granted}`);
}

function hangingOf({ ttl, lease }: Pick<PutRequest, "ttl" | "lease">): Hanging {
  if (ttl !== undefined) return { kind: "ttl", ttl: `${ttl}ms` };
  return lease === undefined ? null : { kind: "lease", id: lease };
}
