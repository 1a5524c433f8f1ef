/** What a keeper remembers beside a context. It is only a cache: without it, the next command asks the cluster again. */
import type { ClusterIdentity } from "../../lib/connected_command.ts";
import { isRecord } from "../../lib/json.ts";

/** In the directory of the context. Format (0.7.0): contexts.json must have no field that this release does not know. */
export const stateFileName = "state.json";

export interface ContextState {
  /** The name under which the cluster knows this copy of the context. */
  readonly machine: string;
  /** The endpoints that the context has lost, the newest first. Variables and scripts may still list them. */
  readonly former?: readonly string[] | undefined;
  /** The {@link checksumOf} of the context that the following fields describe. They do not count for another one. */
  readonly checksum: string;
  /** The digest that needs no further request. */
  readonly digest?: string | undefined;
  readonly cluster?: ClusterIdentity | undefined;
  /** The addresses of the members in the latest response. */
  readonly members?: readonly string[] | undefined;
  /** The {@link shortHash} of each CA in that response. */
  readonly cas?: readonly string[] | undefined;
  /** How long the certificate had until its renewal, at the latest response. */
  readonly renew_in_ms?: number | undefined;
  /** Set if the cluster has its own CA and does not renew the certificate. */
  readonly expiry?: Expiry | undefined;
  /** Set while a process asks the cluster, and after a failure. */
  readonly attempt?: Attempt | undefined;
}

/** Milliseconds since 1970. */
export interface Expiry {
  readonly warn_at: number;
  readonly expires_at: number;
}

/** No other attempt starts between `from` and `until`, which are milliseconds since 1970. */
export interface Attempt {
  readonly from: number;
  readonly until: number;
  /** The id of the process, while the attempt lasts. */
  readonly pid?: number | undefined;
  /** How many attempts in a row have failed. */
  readonly failures: number;
  /** Why the last of them failed. */
  readonly reason?: string | undefined;
}

interface Described {
  readonly endpoints: readonly string[];
  readonly ca: string | null;
  readonly cert: string | null;
}

export function checksumOf({ endpoints, ca, cert }: Described): string {
  return shortHash([endpoints.join(), ca, cert].join("\0"));
}

/** FNV-1a. Loading `node:crypto` would take longer than a whole request. */
export function shortHash(text: string): string {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, "0");
}

/** Null unless `json` is a state. Unknown fields are ignored. */
export function stateIn(json: unknown): ContextState | null {
  if (!hasFields(json, "string", ["machine", "checksum"])) return null;
  const { digest = "-", cluster, members = [], former = [], cas = [], renew_in_ms = 0, expiry, attempt } = json;
  const isValid =
    typeof digest === "string" &&
    isDigest(digest) &&
    typeof renew_in_ms === "number" &&
    [members, former, cas].every((list) => Array.isArray(list) && list.every((each) => typeof each === "string")) &&
    (cluster === undefined || hasFields(cluster, "string", ["cluster_id"])) &&
    (expiry === undefined || hasFields(expiry, "number", ["warn_at", "expires_at"])) &&
    (attempt === undefined || hasFields(attempt, "number", ["from", "until", "failures"]));
  return isValid ? (json as unknown as ContextState) : null;
}

/** A text that no header can hold would fail every request. */
export function isDigest(text: string): boolean {
  return /^[!-~]{1,200}$/.test(text);
}

function hasFields(
  json: unknown,
  type: "string" | "number",
  names: readonly string[],
): json is Record<string, unknown> {
  return isRecord(json) && names.every((name) => typeof json[name] === type);
}
