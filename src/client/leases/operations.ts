/** Encodes the client library's lease commands and queries, and decodes their responses. */
import {
  leaseError,
  readGranted,
  readLeaseAnswer,
  readLeasesAnswer,
  readResult,
  ttlProblem,
  writeLease,
  writeLeaseQuery,
  writeLeasesQuery,
} from "../../wire/mod.ts";
import type {
  CommandResult,
  GrantedLease,
  LeaseAnswer,
  LeaseCommand,
  LeaseQuery,
  LeasesAnswer,
  LeasesQuery,
} from "../../wire/mod.ts";
import type { Operation } from "../operation.ts";
import { NotAppliedError } from "../outcomes.ts";

const leaseBytes = 64;

/** The estimated size of a query, which is dominated by its response. */
const answerBytes = 64 * 1024;

/** Grants a lease with this TTL. With id 0, the store chooses the id. */
export function grantOperation(ttlMs: number, id = 0): Operation<GrantedLease> {
  const problem = ttlProblem("grant a lease", ttlMs);
  if (problem !== null) throw new NotAppliedError(problem.code, problem.message);
  return leaseOperation("grant a lease", { kind: "grant", id, ttlMs }, readGranted);
}

/** Resets the lease's TTL. Fails with LEASE_NOT_FOUND if the lease does not exist. */
export function renewOperation(id: number): Operation<GrantedLease> {
  return leaseOperation(`renew lease ${id}`, { kind: "renew", id }, readGranted);
}

/** Revokes the lease and deletes its keys in one revision. Fails with LEASE_NOT_FOUND if it does not exist. */
export function revokeOperation(id: number): Operation<CommandResult> {
  return leaseOperation(`revoke lease ${id}`, { kind: "revoke", id }, (result) => result);
}

/** One lease, with a page of its keys. */
export function leaseQueryOperation(query: Omit<LeaseQuery, "kind">): Operation<LeaseAnswer> {
  return {
    kind: "read",
    consistency: "linearizable",
    doing: `show lease ${query.id}`,
    bytes: answerBytes,
    encode: (writer) => {
      writeLeaseQuery(writer, query);
    },
    decode: (reader) => {
      const answer = readLeaseAnswer(reader);
      return { ...answer, keys: answer.keys.map((key) => key.slice()) };
    },
  };
}

/** One page of all leases. */
export function leasesQueryOperation(query: Omit<LeasesQuery, "kind">): Operation<LeasesAnswer> {
  return {
    kind: "read",
    consistency: "linearizable",
    doing: "list leases",
    bytes: answerBytes,
    encode: (writer) => {
      writeLeasesQuery(writer, query);
    },
    decode: readLeasesAnswer,
  };
}

function leaseOperation<T>(doing: string, command: LeaseCommand, valueOf: (result: CommandResult) => T): Operation<T> {
  return {
    kind: "write",
    consistency: "linearizable",
    doing,
    bytes: leaseBytes,
    encode: (writer) => {
      writeLease(writer, command);
    },
    decode: (reader) => {
      const result = readResult(reader);
      const error = leaseError(doing, result);
      if (error !== null) throw error;
      return valueOf(result);
    },
  };
}
