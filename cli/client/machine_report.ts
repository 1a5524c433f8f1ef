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
  readonly takesFaults: boolean;
}

export interface DiskReport {
  readonly fileSystem: string | null;
  readonly availableBytes: number;
  readonly sizeBytes: number;
  /** Log and snapshots. */
  readonly usedBytes: number;
}

/**
 * Parses a response that was requested at `askedAt` and received at `answeredAt`, both from `Date.now()`. Null if it is
 * not a machine report.
 */
export function parseMachineReport(
  body: Uint8Array,
  { askedAt, answeredAt }: { readonly askedAt: number; readonly answeredAt: number },
): MachineReport | null {
  const value = parseJson(body);
  if (!isRecord(value)) return null;
  const time = Date.parse(String(value["time"]));
  if (Number.isNaN(time)) return null;
  return {
    machine: textIn(value, "machine"),
    host: textIn(value, "host"),
    clockAheadMs: time - (askedAt + answeredAt) / 2,
    clockErrorMs: (answeredAt - askedAt) / 2,
    start: startIn(value["start"]),
    descriptors: descriptorsIn(value["descriptors"]),
    disk: diskIn(value["disk"]),
    syncMs: numberIn(value, "sync_ms"),
    certificates: certificatesIn(value["certificates"]),
  };
}

function startIn(value: unknown): StartReport | null {
  if (!isRecord(value)) return null;
  const [replicate, service, directory] = ["replicate", "service", "directory"].map((name) => textIn(value, name));
  const electionTimeoutMs = numberIn(value, "election_timeout_ms");
  if (!replicate || !service || !directory || electionTimeoutMs === null) return null;
  const needsCertificate = value["needs_certificate"] === true;
  const takesFaults = value["takes_faults"] === true;
  return { replicate, service, directory, electionTimeoutMs, needsCertificate, takesFaults };
}

function descriptorsIn(value: unknown): MachineReport["descriptors"] {
  if (!isRecord(value)) return null;
  const [open, max] = [numberIn(value, "open"), numberIn(value, "max")];
  return open === null || max === null ? null : { open, max };
}

function diskIn(value: unknown): DiskReport | null {
  if (!isRecord(value)) return null;
  const [availableBytes, sizeBytes] = [numberIn(value, "available_bytes"), numberIn(value, "size_bytes")];
  if (availableBytes === null || sizeBytes === null) return null;
  const usedBytes = (numberIn(value, "log_bytes") ?? 0) + (numberIn(value, "snapshots_bytes") ?? 0);
  return { fileSystem: textIn(value, "file_system"), availableBytes, sizeBytes, usedBytes };
}

function certificatesIn(value: unknown): readonly CertificateReport[] {
  return (Array.isArray(value) ? value : []).flatMap((each: unknown) => {
    if (!isRecord(each)) return [];
    const until = Date.parse(String(each["until"]));
    const from = typeof each["from"] === "string" ? Date.parse(each["from"]) : null;
    return Number.isNaN(until) ? [] : [{ kind: String(each["kind"]), name: String(each["name"]), from, until }];
  });
}

function textIn(value: Readonly<Record<string, unknown>>, name: string): string | null {
  const field = value[name];
  return typeof field === "string" ? field : null;
}

function numberIn(value: Readonly<Record<string, unknown>>, name: string): number | null {
  const field = value[name];
  return typeof field === "number" ? field : null;
}
