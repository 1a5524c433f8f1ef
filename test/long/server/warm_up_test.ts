/** The warm-up of an idle node, in the executable. */
import { expect, test } from "bun:test";
import { freePorts } from "../../helpers/free_port.ts";
import { until } from "../../helpers/until.ts";
import { type LocalHost, withHosts } from "../../e2e/host.ts";

/** The metrics of the process and of time, which change on any idle node. */
const changing = /^(#|process_|go_)|uptime|_seconds(_sum|_bucket)?[ {]|memory|disk_|event_loop/;

/** Everything that a client or an operator can see of a node. Reading it changes the counters of these requests alone. */
async function traces(host: LocalHost): Promise<unknown> {
  const metrics = await (await fetch(`http://${host.service}/metrics`)).text();
  const { pid } = JSON.parse(await host.ok("cat data/node.json"));
  return {
    metrics: metrics.split("\n").filter((line) => !changing.test(line) && !line.includes('route="/metrics"')),
    files: await host.ok("find . -type f ! -name node.json -exec cksum {} + | sort"),
    listening: await host.ok(`ls -l /proc/${pid}/fd | grep -c socket`),
  };
}

test(
  "an idle node warms up without a trace, unless it has --memory small",
  withHosts(async (normal, small) => {
    const [etcdPort] = await freePorts(1);
    const line = (host: LocalHost): string =>
      `proa node start --id 1 --data data --servers '1,${host.at}' --log-level debug --audit-log audit --audit-writes`;
    await small.start(`${line(small)} --memory small`);
    await normal.start(`${line(normal)} --etcd-port ${etcdPort}`);
    await normal.ok(`proa put -e ${normal.service} key value`);
    // The node records its etcd address, the time and its reserve of disk space.
    const before = await until("the node is idle", async () => {
      const [first, second] = [await traces(normal), await normal.ok("sleep 1.1").then(() => traces(normal))];
      return Bun.deepEquals(first, second) && second;
    });
    const logged = normal.log.length;
    expect(normal.log).not.toContain("warm-up");
    await until("the warm-up has ended", () => normal.log.includes("warm-up"), 150_000);
    expect(normal.log.slice(logged)).toMatch(/^\S+ debug warm-up finished requests=1250\n$/);
    expect(await traces(normal)).toEqual(before);
    expect(small.log).not.toContain("warm-up");
  }),
  180_000,
);
