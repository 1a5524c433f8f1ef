/** A program that has closed its client exits, even if its node never completes the closing handshake. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { run } from "../helpers/run.ts";

const onCluster = shareCluster(1);

test(
  "a closed client does not keep its process alive for a frozen node",
  onCluster(async (cluster) => {
    // The unreferenced timer fires only if something else still keeps the process alive.
    const program = `
      const { connect } = await import(${JSON.stringify(join(import.meta.dirname, "../../src/connect.ts"))});
      const client = connect({ endpoints: ["${cluster.endpoints}"], timeoutMs: 20_000 });
      await client.get("a");
      const { pid } = await client.admin.status();
      process.kill(pid, "SIGSTOP");
      process.on("exit", () => process.kill(pid, "SIGCONT"));
      client.close();
      setTimeout(() => process.exit(1), 20_000).unref();`;
    expect(await run(process.execPath, ["-e", program])).toEqual({ status: 0, stdout: "", stderr: "" });
  }),
);
