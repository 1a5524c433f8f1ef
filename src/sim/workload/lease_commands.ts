/** The lease commands of clients, and their encoding. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import {
  type CommandResult,
  decodeLease,
  type GrantedLease,
  readGrantedLease,
  writeBodyCommand,
  writeLease,
  type EtcdGrant,
  leaseAlias,
} from "../../wire/mod.ts";

export type LeaseRequest =
  /** Id 0: the store chooses. */
  | { readonly kind: "grant"; readonly id: number; readonly ttlMs: number; readonly etcd?: EtcdGrant }
  | { readonly kind: "renew"; readonly id: number }
  | { readonly kind: "revoke"; readonly id: number };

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
  if (request.kind !== "grant") {
    writeLease(writer, request);
    return;
  }
  const body = new ByteWriter(32);
  body.u8(request.etcd === undefined ? 1 : 6);
  body.u53(request.id);
  body.u53(request.ttlMs);
  if (request.etcd !== undefined) leaseAlias.write(body, request.etcd.alias);
  writeBodyCommand(writer, "lease", body.peek());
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
