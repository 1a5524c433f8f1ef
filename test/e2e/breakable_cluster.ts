/** A cluster of real processes whose links a test can break, without root and on any system. */
import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { randomUUID } from "node:crypto";
import { type Direction, type Impairment, withImpairment } from "../../src/faults/link_faults.ts";
import { readFaults, ensureSecret, writeFaults } from "../../src/demo/fault_files.ts";
import { type RealCluster, withCluster } from "./cluster.ts";

export class Links {
  constructor(
    private readonly cluster: RealCluster,
    private readonly directory: string,
  ) {}

  /** Cuts each direction, besides what is broken already. */
  cut(directions: readonly Direction[]): Promise<void> {
    return this.trouble(directions, { cut: true });
  }

  async trouble(directions: readonly Direction[], change: Partial<Impairment>): Promise<void> {
    writeFaults(this.directory, withImpairment(readFaults(this.directory), directions, change));
    await this.tell();
  }

  async heal(): Promise<void> {
    writeFaults(this.directory, []);
    await this.tell();
  }

  private async tell(): Promise<void> {
    const headers = { "x-proa-secret": ensureSecret(this.directory) };
    const running = this.cluster.ids.filter((id) => this.cluster.isRunning(id));
    const orders = running.map((id) =>
      fetch(`http://${this.cluster.endpoint(id)}/v1/faults`, { method: "POST", headers }),
    );
    for (const { status } of await Promise.all(orders)) if (status !== 200) throw new Error(`refused: ${status}`);
  }
}

/** Runs `body` with a cluster that is gone afterwards. */
export async function withLinks(
  body: (cluster: RealCluster, links: Links) => Promise<void>,
  { nodes, flags = [] }: { readonly nodes: number; readonly flags?: readonly string[] },
): Promise<void> {
  const directory = join(tmpdir(), `proa-faults-${randomUUID()}`);
  try {
    await withCluster((cluster) => body(cluster, new Links(cluster, directory)), nodes, [
      "--allow-faults",
      directory,
      ...flags,
    ]);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
