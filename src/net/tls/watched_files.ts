/** Reloads certificate files when they change, so that rotation needs no restart. */
import { ProaError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { reportInternalError } from "../http/failure_boundary.ts";
import { checkMaterial } from "./checks.ts";
import type { ClientMaterial, TlsCredentials, TlsPaths } from "./credentials.ts";
import { readMaterial, fingerprintFiles } from "./files.ts";
import { certificateDetails, parseCertificate, type Usage } from "./inspect.ts";
import { formatInstant } from "../../lib/moment.ts";

/** The minimum time between checks for changed files, because connections can arrive by the thousand. Milliseconds. */
const checkIntervalMs = 500;

export interface WatchOptions<M extends ClientMaterial> {
  /** Complete: see `completePaths`. */
  readonly paths: TlsPaths;
  /** The usages that the certificate must permit. */
  readonly usages: () => readonly Usage[];
  /** Narrows the material to the required parts. Throws TLS_FAILED if a part is missing. */
  readonly requireParts: (material: ClientMaterial) => M;
  /** Whether the certificate may come from a CA that is not in the CA file. */
  readonly skipsIssuer?: () => boolean;
  readonly logger: Logger;
}

export class WatchedFiles<M extends ClientMaterial> implements TlsCredentials<M> {
  private material: M;
  /** The size, time and identity of the files from which `material`, or the last rejected change, was read. */
  private lastFingerprint: string;
  private lastCheckMs = performance.now();

  /** Throws TLS_FAILED for files that cannot be used now. */
  constructor(private readonly options: WatchOptions<M>) {
    this.lastFingerprint = fingerprintFiles(this.options.paths);
    this.material = this.read();
  }

  /** The newest usable material. Files that are replaced one after another briefly do not match. */
  current(): M {
    const now = performance.now();
    if (now - this.lastCheckMs < checkIntervalMs) return this.material;
    this.lastCheckMs = now;
    const state = fingerprintFiles(this.options.paths);
    if (state === this.lastFingerprint) return this.material;
    this.lastFingerprint = state;
    const { logger, paths } = this.options;
    try {
      this.material = this.read();
      logger.log("info", "certificates reloaded", { file: paths.cert, expires: this.expiry() });
    } catch (error) {
      if (!(error instanceof ProaError)) reportInternalError("certificate", error);
      else logger.log("warn", "new certificates cannot be used yet, keeping the old ones", { reason: error.message });
    }
    return this.material;
  }

  /** Reads the files now, even if they appear unchanged. */
  reload(): void {
    this.lastFingerprint = "";
    this.reloadIfChanged();
  }

  reloadIfChanged(): void {
    this.lastCheckMs = -Infinity;
    this.current();
  }

  /** Throws TLS_FAILED if the files do not meet the current requirements. */
  verify(): void {
    this.read();
  }

  private read(): M {
    const { paths, usages, requireParts } = this.options;
    const found = readMaterial(paths);
    const material = requireParts(found);
    const { ca = "", ...own } = found;
    for (const part of this.options.skipsIssuer?.() === true ? [{ ca }, own] : [found])
      checkMaterial(part, paths, usages());
    return material;
  }

  private expiry(): string | null {
    const { cert } = this.material;
    return cert === undefined ? null : formatInstant(certificateDetails(parseCertificate(cert, "")).until);
  }
}
