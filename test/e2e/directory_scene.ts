/** A node of an unprivileged user on the directory `data`, which root damages and examines. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";
import { type LocalHost, withHosts } from "./host.ts";

export function withScene(body: (scene: Scene) => Promise<void>): () => Promise<void> {
  return withHosts(async (host) => {
    // The user may have no access to the checkout.
    await host.ok(`chmod 755 ..; chown 65534 .; ln ${proaBinary()} proa || cp ${proaBinary()} proa`);
    host.options.env["PROA_ENDPOINTS"] = host.service;
    await body(new Scene(host));
  });
}

export class Scene {
  flags: string;

  constructor(readonly host: LocalHost) {
    this.flags = `--data data --id 1 --servers 1,${host.at}`;
  }

  startCommand(flags = this.flags): string {
    return `setpriv --reuid 65534 --regid 65534 --clear-groups ./proa node start --memory small ${flags}`;
  }

  /** The output of a refused start; null if the node runs. */
  async refusal(flags = this.flags): Promise<string | null> {
    const started = this.host.start(this.startCommand(flags));
    return started.then(
      () => null,
      () => this.host.log,
    );
  }

  /** Gives two spaces a checkpoint, segments, and a later entry in a segment. */
  async fill(): Promise<void> {
    const { host } = this;
    await host.start(this.startCommand());
    await host.ok("proa space create team");
    for (const prefix of ["first", "second"]) {
      await host.ok("proa node stop --data data");
      await host.start(`${this.startCommand()} --snapshot-size 1MiB --log-level debug`);
      const pairs = Array.from({ length: 20 }, (_, at) => ({ key: `${prefix}${at}`, value: "v".repeat(100_000) }));
      writeFileSync(join(host.home, "pairs.jsonl"), pairs.map((pair) => `${JSON.stringify(pair)}\n`).join(""));
      await host.ok("proa kv import pairs.jsonl && proa kv import pairs.jsonl --space team");
      const hasSnapshots = (): boolean => /snapshot taken +index/.test(host.log) && /taken +space=team/.test(host.log);
      await until("a snapshot of each space", () => Promise.resolve(hasSnapshots()));
    }
    await host.ok("proa node stop --data data");
    await host.start(this.startCommand());
    await host.ok("for space in default team; do head -1 pairs.jsonl | proa put last - --space $space; done");
    await this.keep();
  }

  /** Kills the node, and keeps its directory for {@link reset}. */
  async keep(): Promise<void> {
    await this.host.kill();
    await this.host.ok("mv data kept");
  }

  async reset(damage: string): Promise<void> {
    await this.host.ok(`rm -rf data; cp -a kept data; cd data; ${damage}`);
  }

  /** The names, owners, modes and contents. */
  fingerprint(): Promise<string> {
    return this.host.ok("find data -printf '%p %U %m\\n' -type f -exec cksum {} + | sort");
  }
}
