/** The warm-up of an idle node, in the executable. */
import { expect, test } from "bun:test";
import { freePorts } from "../../helpers/free_port.ts";
import { until } from "../../helpers/until.ts";
import { type LocalHost, withHosts } from "../../e2e/host.ts";

/** The metrics of the process and of time, which change on any idle node. */
const changing = /^(#|process_|go_)|uptime|_seconds(_sum|_bucket)?[ {]|memory|cache_limit|disk_|event_loop/;

/** Everything that a client or an operator can see of a node. Reading it changes the counters of these requests alone. */
async function traces(host: LocalHost): Promise<unknown> {
  const metrics = await (await fetch(`http://${host.service}/metrics`)).text();
  return {
    metrics: metrics.split("\n").filter((line) => !changing.test(line) && !line.includes('route="/metrics"')),
    files: await host.ok("find . -type f ! -name node.json -exec cksum {} + | sort"),
  };
}

/** Arguments of `env` that undo the settings of the test runner. */
const usualSettings =
  "-u TEST_PROA_WARM_UP -u BUN_JSC_thresholdForJITAfterWarmUp -u BUN_JSC_thresholdForOptimizeAfterWarmUp";

test(
  "an idle node warms up without a trace, unless it has --memory small",
  withHosts(async (normal, small) => {
    const [etcdPort] = await freePorts(1);
    const line = (host: LocalHost): string =>
      `${usualSettings} proa node start --id 1 --data data --servers '1,${host.at}' --log-level debug --audit-log audit --audit-writes`;
    await small.start(`${line(small)} --memory small`);
    await normal.start(`${line(normal)} --etcd-port ${etcdPort}`);
    await normal.ok(`proa put -e ${normal.service} key value`);
    await until("the node has recorded its etcd address", async () => {
      const members = await fetch(`http://127.0.0.1:${etcdPort}/v3/cluster/member/list`, {
        method: "POST",
        body: "{}",
      });
      return (await members.text()).includes("clientURLs");
    });
    const before = await until("the node has written its reserve and its commit note", async () => {
      const { commit_index: index } = JSON.parse(await normal.ok(`proa node status -e ${normal.service} --json`));
      const files = await normal.ok("cat data/raft.db-committed; ls data");
      return files.startsWith(`${index} `) && files.includes("raft.db-reserve") && traces(normal);
    });
    const logged = normal.log.length;
    expect(normal.log).not.toContain("warm-up");
    await until("the warm-up has ended", () => normal.log.includes("warm-up"), 150_000);
    expect(normal.log.slice(logged)).toMatch(/^\S+ debug warm-up finished requests=1250\n$/);
    expect(await traces(normal)).toEqual(before);
    expect(small.log).not.toContain("warm-up");
  }),
);
