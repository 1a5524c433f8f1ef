/** The files and directories of a local cluster, below one directory. */
import { existsSync, readdirSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { orNull } from "../lib/system_errors.ts";
import { demoTlsDirectory, realNodeName } from "./paths.ts";
import type { DataFileName } from "../storage/mod.ts";

export class Layout {
  /** @param directory an absolute path. */
  constructor(readonly directory: string) {}

  /** The configuration of the last start: see {@link ClusterFile}. */
  get clusterFile(): string {
    return join(this.directory, "cluster.json");
  }

  /** The service ports, one `host:port` a line, while the cluster runs: the default endpoints of every command. */
  get endpointsFile(): string {
    return join(this.directory, "endpoints");
  }

  get realNodeFile(): string {
    return join(this.directory, realNodeName);
  }

  /** The history of the prompt, one command per line. */
  get historyFile(): string {
    return join(this.directory, "history");
  }

  /** Requests of other processes to a foreground cluster: see {@link postRequest}. */
  get requestDirectory(): string {
    return join(this.directory, "requests");
  }

  /** The injected link faults and their secret: see src/demo/fault_files.ts. */
  get faultsDirectory(): string {
    return join(this.directory, "faults");
  }

  /** The CA, and the certificates of the nodes and the user, if the cluster uses TLS. */
  get tlsDirectory(): string {
    return demoTlsDirectory(this.directory);
  }

  nodeDirectory(id: number): string {
    return join(this.directory, `n${id}`);
  }

  nodeLog(id: number): string {
    return join(this.directory, `n${id}.log`);
  }

  /** The nodes that have a data directory, ascending. */
  nodeIds(): readonly number[] {
    return this.idsIn(/^n([1-9][0-9]*)$/);
  }

  /** The nodes that have a log, ascending. */
  logIds(): readonly number[] {
    return this.idsIn(/^n([1-9][0-9]*)\.log$/);
  }

  /** Whether node `id` has initialized its data directory. */
  nodeHasData(id: number): boolean {
    return existsSync(join(this.nodeDirectory(id), "identity.json" satisfies DataFileName));
  }

  removeData(id: number): void {
    rmSync(this.nodeDirectory(id), { recursive: true, force: true });
  }

  /** Deletes what belongs to a cluster, and the directory if nothing else is in it. */
  removeAll(): void {
    for (const name of this.names()) {
      if (/^n[1-9][0-9]*(\.log)?$/.test(name)) rmSync(join(this.directory, name), { recursive: true, force: true });
    }
    const files = [
      this.clusterFile,
      this.endpointsFile,
      this.realNodeFile,
      this.historyFile,
      join(this.directory, "lock"),
    ];
    for (const path of [...files, this.requestDirectory, this.faultsDirectory, this.tlsDirectory]) {
      rmSync(path, { recursive: true, force: true });
    }
    orNull(() => rmdirSync(this.directory), "ENOENT", "ENOTEMPTY", "EEXIST");
  }

  private idsIn(pattern: RegExp): readonly number[] {
    const ids = this.names().flatMap((name) => pattern.exec(name)?.slice(1) ?? []);
    return ids.map(Number).sort((a, b) => a - b);
  }

  private names(): readonly string[] {
    return orNull(() => readdirSync(this.directory), "ENOENT") ?? [];
  }
}
