/**
 * The few errors that reach a user, each with a code that scripts may test and the exit status of `proa`.
 * Expected outcomes inside the node are values, never these; bugs are assertions.
 */
import { isRecord } from "./json.ts";

/** Corrupt data. Corrupt network messages are dropped and counted; corruption on the node's own disk is fatal. */
export class CorruptError extends Error {
  override readonly name = "CorruptError";
}

/** Bytes that are not in the expected format at all. `version` is their first byte, if that identifies the format. */
export class WrongFormatError extends CorruptError {
  constructor(
    message: string,
    readonly version: number | null = null,
  ) {
    super(message);
  }
}

/** The {@link WrongFormatError} that `error` is, or that caused it. */
export function wrongFormatIn(error: unknown): WrongFormatError | null {
  if (error instanceof WrongFormatError) return error;
  return error instanceof CorruptError ? wrongFormatIn(error.cause) : null;
}

/** Bytes that a newer program may have written: they are undamaged, but this version cannot read them (rule X4). */
export class UnknownVersionError extends CorruptError {}

/** Whether the command that failed took effect: a caller must know it before it retries. */
export type Applied = "no" | "unknown" | "yes";

/**
 * Every error code of the CLI and the service port, with its exit status. Status 3 means that a retry may succeed; a
 * permanent failure with such a code is marked {@link ErrorDetail.final}.
 */
export const exitOfCode = {
  INTERNAL: 1,
  USAGE: 2,
  INVALID_REQUEST: 2,
  NO_SPACE: 2,
  UNREACHABLE: 3,
  NO_LEADER: 3,
  NOT_LEADER: 3,
  NO_QUORUM: 3,
  OVERLOADED: 3,
  TRANSFERRING: 3,
  TRANSFER_REFUSED: 3,
  MEMBERSHIP_REFUSED: 3,
  MEMBERSHIP_BUSY: 3,
  NOT_CAUGHT_UP: 3,
  UPGRADE_NEEDED: 3,
  ALREADY_EXISTS: 6,
  TOO_LARGE: 2,
  TOO_MANY_HOPS: 3,
  TOO_MANY_LEASES: 3,
  QUOTA_EXCEEDED: 3,
  STOPPING: 3,
  REMOVED: 3,
  READ_TIMEOUT: 3,
  OUTCOME_UNKNOWN: 4,
  LOCK_LOST: 4,
  LEASE_LOST: 4,
  NOT_FOUND: 5,
  LEASE_NOT_FOUND: 5,
  COMPACTED: 5,
  FUTURE_REVISION: 5,
  TIME_UNKNOWN: 5,
  PRECONDITION_FAILED: 6,
  LEASE_EXISTS: 6,
  REQUEST_EXPIRED: 6,
  REQUEST_REUSED: 2,
  CHECK_FAILED: 7,
  UNAUTHORIZED: 8,
  FORBIDDEN: 8,
  TLS_FAILED: 8,
  PORT_BUSY: 9,
  DATA_LOCKED: 9,
  DATA_FOREIGN: 9,
  DATA_CORRUPT: 9,
  DISK_FAILED: 9,
  LOCAL_RESOURCE: 9,
  WAIT_TIMEOUT: 124,
} as const;

export type ErrorCode = keyof typeof exitOfCode;

/** Causes that a program can tell apart within one code. Code branches on these, never on a message. */
export const errorReasons = [
  "address_taken",
  "auth_disabled",
  "backups_encrypted",
  "certificate_revoked",
  "duplicate_key",
  "future_time",
  "member_data_lost",
  "no_endpoint",
  "open_peer_port",
  "times_unsupported",
  "tls_required",
  "unknown_route",
  "unreadable_file",
  "other_history",
  "unreliable_time",
] as const;

export type ErrorReason = (typeof errorReasons)[number];

/** Additional fields of an error. */
export interface ErrorDetail {
  readonly reason?: ErrorReason | undefined;
  /** The node id or the path that `reason` refers to. */
  readonly subject?: number | string | undefined;
  /** The suggested next step, naming a command if there is one. */
  readonly hint?: string | undefined;
  /** Default: "unknown" for OUTCOME_UNKNOWN, else "no". */
  readonly applied?: Applied;
  /** The endpoints that were tried, with the result of each. */
  readonly tried?: readonly string[];
  /**
   * After a failed precondition, the key's current revision. After a read of an unavailable revision, the nearest
   * readable one.
   */
  readonly revision?: number | undefined;
  /** The id under which the request can be retried, so that it is applied at most once. */
  readonly requestId?: string | undefined;
  /** Whether the failure is transient, so that a retry may succeed. */
  readonly passing?: boolean;
  /** Marks a permanent failure whose code normally has exit status 3. The exit status becomes 2. */
  readonly final?: boolean;
  readonly cause?: unknown;
}

/** An error with a code, for the user. `message` says what failed and why, without a full stop. */
export class ProaError extends Error {
  override readonly name: string = "ProaError";
  readonly code: ErrorCode;
  readonly exit: number;
  readonly reason: ErrorReason | undefined;
  readonly subject: number | string | undefined;
  readonly hint: string | undefined;
  readonly applied: Applied;
  readonly tried: readonly string[];
  readonly revision: number | undefined;
  readonly requestId: string | undefined;
  readonly passing: boolean;

  constructor(code: ErrorCode, message: string, detail: ErrorDetail = {}) {
    super(message, detail.cause === undefined ? undefined : { cause: detail.cause });
    this.code = code;
    this.exit = detail.final === true && exitOfCode[code] === 3 ? 2 : exitOfCode[code];
    this.reason = detail.reason;
    this.subject = detail.subject;
    this.hint = detail.hint;
    this.applied = detail.applied ?? (code === "OUTCOME_UNKNOWN" ? "unknown" : "no");
    this.tried = detail.tried ?? [];
    this.revision = detail.revision;
    this.requestId = detail.requestId;
    this.passing = detail.passing ?? false;
  }

  /** A copy with other details, or with another message. */
  with({ message = this.message, ...changes }: ErrorDetail & { readonly message?: string }): ProaError {
    const { code, exit, reason, subject, hint, applied, tried, revision, requestId, passing } = this;
    const detail = { reason, subject, hint, applied, tried, revision, requestId, passing };
    return new ProaError(code, message, { ...detail, final: exit === 2, cause: this, ...changes });
  }

  /** The object that the CLI prints with `--json` and that the service port responds with. */
  toJSON(): { error: Record<string, unknown> } {
    const { code, exit, reason, message, hint, applied, tried, revision, requestId } = this;
    return { error: { code, exit, reason, message, hint, applied, tried, revision, request_id: requestId } };
  }
}

/** The error for an invalid request: "Cannot <action>: <reason>". */
export function invalidRequest(action: string, reason: string, hint?: string): ProaError {
  return new ProaError("INVALID_REQUEST", `Cannot ${action}: ${reason}`, hint === undefined ? {} : { hint });
}

/** Binds {@link invalidRequest} to one action. `hint` shows a valid request. */
export function invalidRequestTo(action: string, hint: string): (reason: string) => ProaError {
  return (reason) => invalidRequest(action, reason, hint);
}

/** The inverse of {@link ProaError.toJSON}, for untrusted input; null if `json` is not an error object. */
export function errorFromJson(
  json: unknown,
  defaults: { readonly code: ErrorCode; readonly applied?: Applied },
): ProaError | null {
  const error = isRecord(json) ? json["error"] : null;
  if (!isRecord(error) || typeof error["message"] !== "string") return null;
  const { code, exit, reason, message, hint, tried, revision } = error;
  const applied = (["no", "unknown", "yes"] as const).find((known) => known === error["applied"]) ?? defaults.applied;
  return new ProaError(typeof code === "string" && isErrorCode(code) ? code : defaults.code, message, {
    reason:
      errorReasons.find((known) => known === reason) ?? reasonsOfOlderNodes.find(([text]) => text.test(message))?.[1],
    hint: typeof hint === "string" ? hint : undefined,
    tried: Array.isArray(tried) ? tried.filter((line) => typeof line === "string") : [],
    revision: typeof revision === "number" ? revision : undefined,
    final: exit === 2,
    ...(applied !== undefined && { applied }),
  });
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(exitOfCode, code);
}

/** Nodes up to 0.2.0 send no reason. Their messages no longer change. */
const reasonsOfOlderNodes: readonly (readonly [RegExp, ErrorReason])[] = [
  [/^Cannot change the members: nodes? [\d, ]+ has that address already$/, "address_taken"],
  [/^Cannot serve this client: node \d+ was removed from the cluster,/, "certificate_revoked"],
  [/^Cannot run the transaction: it puts a key /, "duplicate_key"],
  [/^Cannot serve this client: this node requires TLS$/, "tls_required"],
  [/^Cannot serve \/.*: there is no such route$/, "unknown_route"],
  [/^Cannot read the request: unknown query parameter "at"$/, "times_unsupported"],
];
