/**
 * A client's certificate files, from `--ca`, `--cert` and `--key`. They are validated only after a connection fails.
 */
import type { ProaError } from "../../lib/errors.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { completePaths, readMaterial, stateOfFiles } from "./files.ts";
import { withSystemTrust } from "./trust.ts";

export class ClientFiles {
  private readonly paths: TlsPaths;
  private seen = "";
  /** The contents of the files. */
  private own: ClientMaterial = {};
  private material: ClientMaterial = {};

  constructor(paths: TlsPaths) {
    this.paths = completePaths(paths);
  }

  /** The current certificates for a new connection to any endpoint. Throws TLS_FAILED if the files cannot be read. */
  materialFor(): ClientMaterial {
    const state = stateOfFiles(this.paths);
    if (state === this.seen) return this.material;
    try {
      this.own = readMaterial(this.paths);
      this.material = withSystemTrust(this.own);
      this.seen = state;
    } catch (error) {
      if (this.seen === "") throw error; // otherwise a rotation is in progress, so keep the old files
    }
    return this.material;
  }

  async explain(endpoint: string, timeoutMs: number): Promise<ProaError | null> {
    const { explainFailure } = await import("./explain.ts");
    this.materialFor();
    return explainFailure(endpoint, { material: this.own, paths: this.paths }, timeoutMs);
  }
}
