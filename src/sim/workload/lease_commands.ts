/** The lease commands of clients, and their encoding. */
import { ByteReader } from "../../lib/byte_reader.ts";
import type { ByteWriter } from "../../lib/byte_writer.ts";
import { encode } from "../../lib/codec.ts";
import {
  type CommandResult,
  decodeLease,
  type GrantedLease,
  readGrantedLease,
  writeBodyCommand,
  type LeaseCommand,
  leaseCommand,
} from "../../wire/mod.ts";

export type LeaseRequest = Exclude<LeaseCommand, { kind: "expire" | "checkpoint" }>;

export interface LeaseRequestCommand {
  readonly kind: "lease";
  readonly request: LeaseRequest;
}

/** The part of a command's result that concerns a lease. */
export type LeaseResponse =
  | ({ readonly kind: "granted" } & GrantedLease)
  | { readonly kind: "missing"; readonly id: number };

/** TTLs may be shorter than users can request, so that many leases expire within a run. */
export function writeLeaseRequest(writer: ByteWriter, { request }: LeaseRequestCommand): void {
  writeBodyCommand(writer, "lease", encode(leaseCommand, request));
}

/** The inverse of {@link writeLeaseRequest}; null for commands that only leaders generate. */
export function leaseRequestOf(body: Uint8Array): LeaseRequestCommand | null {
  const request = decodeLease(body);
  return request.kind === "expire" || request.kind === "checkpoint" ? null : { kind: "lease", request };
}

/** The lease information in the result of a put or lease command; null if there is none. */
export function leaseResponse(result: CommandResult): LeaseResponse | null {
  const { status, body } = result;
  if (body === undefined) return null;
  if (status === "leaseNotFound") return { kind: "missing", id: new ByteReader(body).u53() };
  return { kind: "granted", ...readGrantedLease(result) };
}

export function describeLeaseRequest({ request }: LeaseRequestCommand): string {
  return `lease ${request.kind} ${request.id}${request.kind === "grant" ? ` for ${request.ttlMs} ms` : ""}`;
}
