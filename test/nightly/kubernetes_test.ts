/** kube-apiserver on three members with TLS. `npm run test:programs` runs a whole control plane. */
import { expect, test } from "bun:test";
import { proaAsEtcd, withSite } from "../helpers/etcd_site.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { kubectlFlags, startApiServer } from "../programs/kubernetes.ts";
import { eventually, members } from "../programs/scenario.ts";

const reason = missing(["kube-apiserver", "kubectl", "etcdctl", "curl"]);

test.skipIf(reason !== null)(
  `kube-apiserver stores objects and keeps a watch through the loss of the leader${leftOut(reason)}`,
  () =>
    withSite(async (site) => {
      const kubectl = (line: string): Promise<string> => site.run("kubectl", ...kubectlFlags, ...line.split(" "));
      const untilWatched = (name: string): Promise<void> =>
        eventually(`the watch has seen ${name}`, () => Promise.resolve(site.log("watch").includes(name)));
      await site.startCluster(proaAsEtcd, members);
      await startApiServer(site);
      site.start("watch", ["kubectl", ...kubectlFlags, "get", "clusterroles", "--watch"]);
      await kubectl("create clusterrole made-before --verb=get --resource=pods");
      await untilWatched("made-before");
      const killed = await site.killLeader(members);
      for (const member of members) if (member !== killed) await site.untilHealthy(member);
      await kubectl("create clusterrole made-after --verb=get --resource=pods");
      await untilWatched("made-after");
      expect(await kubectl("get clusterrole made-before -o name")).toContain("made-before");
    }),
  300_000,
);
