/** A node of an unprivileged user on the directory `data`, which root damages and examines. */
import { proaBinary } from "../helpers/binary.ts";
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

  /** The names, owners, modes and contents. */
  fingerprint(): Promise<string> {
    return this.host.ok("find data -printf '%p %U %m\\n' -type f -exec cksum {} + | sort");
  }
}
