/** The fields of `GET /v1/machine` that the CLI uses. Older builds do not report them. */
import { isRecord, parseJson } from "../../src/lib/json.ts";

export interface MachineReport {
  /** Identical for all nodes on one machine; null if the system does not provide it. */
  readonly machine: string | null;
  readonly host: string | null;
  /** How far the node's clock is ahead of the local clock, give or take `clockErrorMs`. */
  readonly clockAheadMs: number;
  readonly clockErrorMs: number;
  readonly start: StartReport | null;
  readonly descriptors: { readonly open: number; readonly max: number } | null;
  readonly disk: DiskReport | null;
  readonly syncMs: number | null;
  readonly certificates: readonly CertificateReport[];
}

export interface CertificateReport {
  readonly kind: string;
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly until: number;
  /** The start of the validity. Older builds do not report it. */
  readonly from: number | null;
}

export interface StartReport {
  /** The node's listen addresses. */
  readonly replicate: string;
  readonly service: string;
  readonly directory: string;
  readonly electionTimeoutMs: number;
  readonly needsCertificate: boolean;
  readonly allowsFaults: boolean;
}

export interface DiskReport {
  readonly fileSystem: string | null;
  readonly availableBytes: number;
  readonly sizeBytes: number;
  /** Log and snapshots. */
  readonly usedBytes: number;
}

/**
 * Parses a response that was requested at `sentAt` and received at `receivedAt`, both from `Date.now()`. Null if it is
 * not a machine report.
 */
export function parseMachineReport(
  body: Uint8Array,
  { sentAt, receivedAt }: { readonly sentAt: number; readonly receivedAt: number },
): MachineReport | null {
  const value = parseJson(body);
  if (!isRecord(value)) return null;
  const time = Date.parse(String(value["time"]));
  if (Number.isNaN(time)) return null;
  return {
    machine: stringField(value, "machine"),
    host: stringField(value, "host"),
    clockAheadMs: time - (sentAt + receivedAt) / 2,
    clockErrorMs: (receivedAt - sentAt) / 2,
    start: parseStart(value["start"]),
    descriptors: parseDescriptors(value["descriptors"]),
    disk: parseDisk(value["disk"]),
    syncMs: numberField(value, "sync_ms"),
    certificates: parseCertificates(value["certificates"]),
  };
}

function parseStart(value: unknown): StartReport | null {
  if (!isRecord(value)) return null;
  const [replicate, service, directory] = ["replicate", "service", "directory"].map((name) => stringField(value, name));
  const electionTimeoutMs = numberField(value, "election_timeout_ms");
  if (!replicate || !service || !directory || electionTimeoutMs === null) return null;
  const needsCertificate = value["needs_certificate"] === true;
  const allowsFaults = value["takes_faults"] === true;
  return { replicate, service, directory, electionTimeoutMs, needsCertificate, allowsFaults };
}

function parseDescriptors(value: unknown): MachineReport["descriptors"] {
  if (!isRecord(value)) return null;
  const [open, max] = [numberField(value, "open"), numberField(value, "max")];
  return open === null || max === null ? null : { open, max };
}

function parseDisk(value: unknown): DiskReport | null {
  if (!isRecord(value)) return null;
  const [availableBytes, sizeBytes] = [numberField(value, "available_bytes"), numberField(value, "size_bytes")];
  if (availableBytes === null || sizeBytes === null) return null;
  const usedBytes = (numberField(value, "log_bytes") ?? 0) + (numberField(value, "snapshots_bytes") ?? 0);
  return { fileSystem: stringField(value, "file_system"), availableBytes, sizeBytes, usedBytes };
}

function parseCertificates(value: unknown): readonly CertificateReport[] {
  return (Array.isArray(value) ? value : []).flatMap((each: unknown) => {
    if (!isRecord(each)) return [];
    const until = Date.parse(String(each["until"]));
    const from = typeof each["from"] === "string" ? Date.parse(each["from"]) : null;
    return Number.isNaN(until) ? [] : [{ kind: String(each["kind"]), name: String(each["name"]), from, until }];
  });
}

function stringField(value: Readonly<Record<string, unknown>>, name: string): string | null {
  const field = value[name];
  return typeof field === "string" ? field : null;
}

function numberField(value: Readonly<Record<string, unknown>>, name: string): number | null {
  const field = value[name];
  return typeof field === "number" ? field : null;
}
