/** The HTTP statuses of error codes, and media types. */
import type { ErrorCode, ProaError } from "../lib/errors.ts";

/** The HTTP status of each error code that a client can receive. */
export const statusOfCode: Partial<Record<ErrorCode, number>> = {
  INVALID_REQUEST: 400,
  UNAUTHORIZED: 401,
  FORBIDDEN: 403,
  NOT_FOUND: 404,
  NO_SPACE: 404,
  LEASE_NOT_FOUND: 404,
  FUTURE_REVISION: 404,
  COMPACTED: 410,
  TIME_UNKNOWN: 410,
  TRANSFER_REFUSED: 409,
  MEMBERSHIP_REFUSED: 409,
  LEASE_EXISTS: 409,
  UPGRADE_NEEDED: 409,
  ALREADY_EXISTS: 409,
  REQUEST_EXPIRED: 409,
  INVALID_DOCUMENT: 409,
  PRECONDITION_FAILED: 412,
  TOO_LARGE: 413,
  REQUEST_REUSED: 422,
  DATA_CORRUPT: 500,
  NO_LEADER: 503,
  NOT_LEADER: 503,
  NO_QUORUM: 503,
  OVERLOADED: 503,
  TRANSFERRING: 503,
  MEMBERSHIP_BUSY: 503,
  NOT_CAUGHT_UP: 503,
  TOO_MANY_LEASES: 503,
  QUOTA_EXCEEDED: 507,
  STOPPING: 503,
  REMOVED: 503,
  TOO_MANY_HOPS: 503,
  READ_TIMEOUT: 503,
  OUTCOME_UNKNOWN: 504,
};

/** The HTTP status of an error; 500 for errors that only a bug can cause here. */
export function statusOf(error: ProaError): number {
  return statusOfCode[error.code] ?? 500;
}

/** The media types of `GET /metrics`. */
export const contentTypes = {
  prometheus: "text/plain; version=0.0.4; charset=utf-8",
  openMetrics: "application/openmetrics-text; version=1.0.0; charset=utf-8",
};
