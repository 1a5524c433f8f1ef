/** Encodes the client library's lease commands and queries, and decodes their responses. */
import {
  leaseError,
  readGrantedLease,
  readLeaseResponse,
  readLeasesResponse,
  readResult,
  validateTtl,
  writeLease,
  writeLeaseQuery,
  writeLeasesQuery,
} from "../../wire/mod.ts";
import type {
  CommandResult,
  GrantedLease,
  LeaseResponse,
  LeaseCommand,
  LeaseQuery,
  LeasesResponse,
  LeasesQuery,
} from "../../wire/mod.ts";
import type { Operation } from "../operation.ts";
import { requireValid } from "../outcomes.ts";

const leaseBytes = 64;

/** The estimated size of a query, which is dominated by its response. */
const responseBytes = 64 * 1024;

/** Grants a lease with this TTL. With id 0, the store chooses the id. */
export function grantOperation(ttlMs: number, id = 0): Operation<GrantedLease> {
  requireValid(validateTtl("grant a lease", ttlMs));
  return leaseOperation("grant a lease", { kind: "grant", id, ttlMs }, readGrantedLease);
}

/** Resets the lease's TTL. Fails with LEASE_NOT_FOUND if the lease does not exist. */
export function renewOperation(id: number): Operation<GrantedLease> {
  return leaseOperation(`renew lease ${id}`, { kind: "renew", id }, readGrantedLease);
}

/** Revokes the lease and deletes its keys in one revision. Fails with LEASE_NOT_FOUND if it does not exist. */
export function revokeOperation(id: number): Operation<CommandResult> {
  return leaseOperation(`revoke lease ${id}`, { kind: "revoke", id }, (result) => result);
}

/** One lease, with a page of its keys. */
export function leaseQueryOperation(query: Omit<LeaseQuery, "kind">): Operation<LeaseResponse> {
  return {
    kind: "read",
    consistency: "linearizable",
    operationName: `show lease ${query.id}`,
    bytes: responseBytes,
    encode: (writer) => writeLeaseQuery(writer, query),
    decode: (reader) => {
      const response = readLeaseResponse(reader);
      return { ...response, keys: response.keys.map((key) => key.slice()) };
    },
  };
}

/** One page of all leases. */
export function leasesQueryOperation(query: Omit<LeasesQuery, "kind">): Operation<LeasesResponse> {
  return {
    kind: "read",
    consistency: "linearizable",
    operationName: "list leases",
    bytes: responseBytes,
    encode: (writer) => writeLeasesQuery(writer, query),
    decode: readLeasesResponse,
  };
}

function leaseOperation<T>(
  operationName: string,
  command: LeaseCommand,
  valueOf: (result: CommandResult) => T,
): Operation<T> {
  return {
    kind: "write",
    consistency: "linearizable",
    operationName,
    bytes: leaseBytes,
    encode: (writer) => writeLease(writer, command),
    decode: (reader) => {
      const result = readResult(reader);
      const error = leaseError(operationName, result);
      if (error !== null) throw error;
      return valueOf(result);
    },
  };
}
