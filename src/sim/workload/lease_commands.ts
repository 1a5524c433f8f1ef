/** What clients do with leases of keys, as values and as the bytes that a node takes. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import {
  type CommandResult,
  decodeLease,
  type GrantedLease,
  readGranted,
  writeBodyCommand,
  writeLease,
  type EtcdGrant,
  writeAlias,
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

/** What a node said of the lease that a command is about. */
export type LeaseAnswer =
  ({ readonly kind: "granted" } & GrantedLease) | { readonly kind: "missing"; readonly id: number };

/** Times to live may be shorter than those that users may ask for, so that many end within a run. */
export function writeLeaseRequest(writer: ByteWriter, { request }: LeaseRequestCommand): void {
  if (request.kind !== "grant") {
    writeLease(writer, request);
    return;
  }
  const body = new ByteWriter(32);
  body.u8(request.etcd === undefined ? 1 : 6);
  body.u53(request.id);
  body.u53(request.ttlMs);
  if (request.etcd !== undefined) writeAlias(body, request.etcd.alias);
  writeBodyCommand(writer, "lease", body.peek());
}

/** The inverse of {@link writeLeaseRequest}; null for what leaders alone say. */
export function leaseRequestOf(body: Uint8Array): LeaseRequestCommand | null {
  const request = decodeLease(body);
  return request.kind === "expire" || request.kind === "checkpoint" ? null : { kind: "lease", request };
}

/** What the result of a put or of a command about a lease says of it; null: nothing. */
export function leaseAnswer(result: CommandResult): LeaseAnswer | null {
  const { status, body } = result;
  if (body === undefined) return null;
  if (status === "leaseNotFound") return { kind: "missing", id: new ByteReader(body).u53() };
  return { kind: "granted", ...readGranted(result) };
}

export function describeLeaseRequest({ request }: LeaseRequestCommand): string {
  return `lease ${request.kind} ${request.id}${request.kind === "grant" ? ` for ${request.ttlMs} ms` : ""}`;
}
