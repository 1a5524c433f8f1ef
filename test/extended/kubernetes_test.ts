/** kube-apiserver on three members with TLS. `npm run test:programs` runs a whole control plane. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { proaAsEtcd, withSite } from "../helpers/etcd_site.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { kubectlFlags, startApiServer } from "../programs/kubernetes.ts";
import { eventually, members } from "../programs/scenario.ts";

const reason = missing(["kube-apiserver", "kubectl", "etcdctl", "curl"]);
/** Of 1 MB each. */
const largeObjects = 100;
/** Other tests can stall the disk for seconds. An election would fail the write in flight, which kubectl does not repeat. */
const sharedDisk = ["--heartbeat-interval=500", "--election-timeout=5000"];

test.skipIf(reason !== null)(
  `kube-apiserver stores more than the cache holds and keeps a watch through the loss of the leader${leftOut(reason)}`,
  () =>
    withSite(async (site) => {
      const kubectl = (line: string): Promise<string> => site.run("kubectl", ...kubectlFlags, ...line.split(" "));
      const untilWatched = (name: string): Promise<void> =>
        eventually(`the watch has seen ${name}`, () => Promise.resolve(site.log("watch").includes(name)));
      const program = ["env", "PROA_MEMORY_LIMIT=300MiB", proaAsEtcd, ...sharedDisk];
      for (const member of members) site.start(`m${member}`, [...program, ...site.flags(member, members)]);
      for (const member of members) await site.untilHealthy(member);
      await startApiServer(site);
      const large = "x".repeat(1e6);
      const items = Array.from({ length: largeObjects }, (_, at) => ({
        ...{ apiVersion: "v1", kind: "ConfigMap", metadata: { name: `large-${at}` } },
        data: { value: `${at} ${large}` },
      }));
      writeFileSync(site.path("large.json"), JSON.stringify({ apiVersion: "v1", kind: "List", items }));
      await kubectl("create -n kube-system --validate=false -f large.json");
      site.start("watch", ["kubectl", ...kubectlFlags, "get", "clusterroles", "--watch"]);
      await kubectl("create clusterrole made-before --verb=get --resource=pods");
      await untilWatched("made-before");
      const killed = await site.killLeader(members);
      for (const member of members) if (member !== killed) await site.untilHealthy(member);
      await kubectl("create clusterrole made-after --verb=get --resource=pods");
      await untilWatched("made-after");
      expect(await kubectl("get clusterrole made-before -o name")).toContain("made-before");

      // A new API server fills its own cache from the members.
      await site.stop("apiserver");
      await startApiServer(site);
      for (const at of [0, largeObjects - 1]) {
        const value = await kubectl(`get -n kube-system configmap large-${at} -o jsonpath={.data.value}`);
        expect(value === `${at} ${large}`).toBe(true);
      }
      expect((await kubectl("get -n kube-system configmaps -o name")).match(/large-/g)?.length).toBe(largeObjects);
      const pages = await Promise.all(members.filter((id) => id !== killed).map((id) => site.probe(id, "/metrics")));
      const read = (name: string): number[] =>
        pages.map((page) => Number(new RegExp(`^${name} (.*)`, "m").exec(page)?.[1]));
      expect(Math.max(...read("proa_cache_limit_bytes"))).toBeLessThan(largeObjects * large.length);
      expect(Math.max(...read("proa_cache_misses_total"))).toBeGreaterThan(0);
    }),
);
