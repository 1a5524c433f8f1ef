/** A client's certificates in files, as `--ca`, `--cert` and `--key` name them. What is wrong with one is found out only when a connection fails. */
import type { ProaError } from "../../lib/errors.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { completePaths, readMaterial, stateOfFiles } from "./files.ts";

/** How long the diagnosis of a failed connection may delay the error. Milliseconds. */
const diagnosisMs = 1500;

export class ClientFiles {
  private readonly paths: TlsPaths;
  private seen = "";
  private material: ClientMaterial = {};

  constructor(paths: TlsPaths) {
    this.paths = completePaths(paths);
  }

  /** What a connection that is made now shows and trusts, wherever it leads. Throws TLS_FAILED for files that cannot be read. */
  materialFor(): ClientMaterial {
    const state = stateOfFiles(this.paths);
    if (state === this.seen) return this.material;
    try {
      this.material = readMaterial(this.paths);
      this.seen = state;
    } catch (error) {
      if (this.seen === "") throw error; // else they are being exchanged: the old ones hold until they are whole
    }
    return this.material;
  }

  async explain(endpoint: string): Promise<ProaError | null> {
    const { explainFailure } = await import("./explain.ts");
    return explainFailure(endpoint, { material: this.materialFor(), paths: this.paths }, diagnosisMs);
  }
}
