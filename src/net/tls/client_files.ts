/**
 * A client's certificate files, from `--ca`, `--cert` and `--key`. They are validated only after a connection fails.
 */
import type { ProaError } from "../../lib/errors.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { completePaths, readMaterial, fingerprintFiles, sourceNames } from "./files.ts";
import { withSystemTrust } from "./trust.ts";

export class ClientFiles {
  private readonly currentPaths: () => TlsPaths;
  private lastFingerprint = "";
  /** The contents of the files. */
  private fileMaterial: ClientMaterial = {};
  private material: ClientMaterial = {};

  /** A function returns complete paths, which may change. */
  constructor(paths: TlsPaths | (() => TlsPaths)) {
    if (typeof paths === "function") this.currentPaths = paths;
    else {
      const complete = completePaths(paths);
      this.currentPaths = () => complete;
    }
  }

  private get paths(): TlsPaths {
    return this.currentPaths();
  }

  get hasOwnCa(): boolean {
    return sourceNames(this.paths).ca !== null;
  }

  /** The current certificates for a new connection to any endpoint. Throws TLS_FAILED if the files cannot be read. */
  materialFor(): ClientMaterial {
    const state = fingerprintFiles(this.paths);
    if (state === this.lastFingerprint) return this.material;
    try {
      this.fileMaterial = readMaterial(this.paths);
      this.material = withSystemTrust(this.fileMaterial);
      this.lastFingerprint = state;
      if (fingerprintFiles(this.paths) !== state) return this.materialFor(); // the key may not match the certificate
    } catch (error) {
      if (this.lastFingerprint === "") throw error; // otherwise a rotation is in progress, so keep the old files
    }
    return this.material;
  }

  async explain(endpoint: string, timeoutMs: number): Promise<ProaError | null> {
    const { explainFailure } = await import("./explain.ts");
    this.materialFor();
    return explainFailure(endpoint, { material: this.fileMaterial, paths: sourceNames(this.paths) }, timeoutMs);
  }
}
