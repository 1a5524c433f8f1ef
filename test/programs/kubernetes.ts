/** A Kubernetes control plane starts on etcd, continues on proa from a snapshot, and loses proa's leader. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { proa, proaAsEtcd, type Site } from "../helpers/etcd_site.ts";
import { eventually, members, type Scenario } from "./scenario.ts";

export const kubernetes: Scenario = {
  programs: ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl"],
  async run(site, report) {
    const kubectl = (line: string): Promise<string> => site.run("kubectl", ...kubectlFlags, ...line.split(" "));
    const untilPods = (count: number): Promise<void> =>
      eventually(`${count} pods exist`, async () => linesOf(await kubectl("get pods -o name")).length === count);
    const columns = "custom-columns=:.metadata.uid,:.metadata.resourceVersion";
    const versions = async (): Promise<readonly string[]> =>
      linesOf(await kubectl(`get deploy,rs,pods,cm,sa,ns,clusterroles -A --no-headers -o ${columns}`));

    await site.startCluster("etcd", members);
    await startApiServer(site);
    startControllers(site);
    writeFileSync(site.path("large"), "x".repeat(1024 * 1024));
    await kubectl("create configmap before --from-file=large");
    await kubectl("create deployment web --image=web --replicas=3");
    await untilPods(3);
    await site.stop("controllers");
    const before = await versions();
    await site.stop("apiserver");
    await site.etcdctl(1, "snapshot", "save", "etcd.db");
    report(`created a deployment with 3 pods on ${linesOf(await site.run("etcd", "--version"))[0] ?? ""}`);

    for (const member of members) {
      await site.stop(`m${member}`);
      assert.match((await site.attempt(proaAsEtcd, ...site.flags(member, members))).stderr, /data directory of etcd/);
      await site.run("mv", `m${member}`, `m${member}.old`);
      await site.run(proa, "snapshot", "restore", "etcd.db", ...site.identityFlags(member, members));
    }
    await site.startCluster(proaAsEtcd, members);
    await startApiServer(site);
    assert.deepEqual(await versions(), before);
    report(`${before.length} objects have the same UIDs and resource versions on proa`);

    startControllers(site);
    site.start("watch", ["kubectl", ...kubectlFlags, "get", "pods", "--watch", "--output-watch-events"]);
    await kubectl("scale deployment web --replicas=5");
    await untilPods(5);
    await kubectl("scale deployment web --replicas=30");
    const killed = await site.killLeader(members);
    for (const member of members) if (member !== killed) await site.untilHealthy(member);
    await untilPods(30);
    await kubectl("create configmap after --from-file=large");
    await kubectl("delete deployment web");
    await untilPods(0);
    const events = (type: string): number => linesOf(site.log("watch")).filter((line) => line.startsWith(type)).length;
    await eventually("the watch has seen every pod come and go", () =>
      Promise.resolve(events("ADDED") >= 30 && events("DELETED") === events("ADDED")),
    );
    assert.equal(site.children.get("controllers")?.exitCode, null, "the controller manager lost its lease");
    report(`killed leader m${killed} while scaling to 30 pods; one watch saw ${events("ADDED")} added and deleted`);

    site.start(`m${killed}`, [proaAsEtcd, ...site.flags(killed, members)]);
    await site.untilHealthy(killed);
    assert.match(await site.etcdctl(killed, "get", "/registry/configmaps/default/after", "--keys-only"), /after/);
    report(`m${killed} restarted and caught up`);
  },
};

export const kubectlFlags = ["--kubeconfig=kubeconfig", "--cache-dir=cache"];

export async function startApiServer(site: Site): Promise<void> {
  const server = `https://${site.host(4)}:6443`;
  const config = {
    clusters: [{ name: "test", cluster: { server, "certificate-authority": "server-ca.crt" } }],
    users: [{ name: "test", user: { "client-certificate": "root.crt", "client-key": "root.key" } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    "current-context": "test",
  };
  writeFileSync(site.path("kubeconfig"), JSON.stringify(config));
  site.start("apiserver", [
    "kube-apiserver",
    `--etcd-servers=${members.map((member) => site.clientUrl(member)).join()}`,
    ...["--etcd-cafile=server-ca.crt", "--etcd-certfile=client.crt", "--etcd-keyfile=client.key"],
    ...[`--bind-address=${site.host(4)}`, `--advertise-address=${site.host(4)}`, "--endpoint-reconciler-type=none"],
    ...["--tls-cert-file=server.crt", "--tls-private-key-file=server.key", "--client-ca-file=client-ca.crt"],
    ...["--service-account-key-file=server.crt", "--service-account-signing-key-file=server.key"],
    ...[`--service-account-issuer=${server}`, "--service-cluster-ip-range=10.96.0.0/24"],
    ...["--authorization-mode=RBAC,AlwaysAllow", "--anonymous-auth=false", "--etcd-compaction-interval=10s"],
  ]);
  const tls = ["--cacert", "server-ca.crt", "--cert", "root.crt", "--key", "root.key"];
  await eventually("the API server is ready", async () => {
    assert.equal(site.children.get("apiserver")?.exitCode, null, "the API server exited");
    return (await site.curl(...tls, `${server}/readyz`)).stdout === "ok";
  });
}

function startControllers(site: Site): void {
  const flags = ["--kubeconfig=kubeconfig", "--secure-port=0", `--flex-volume-plugin-dir=${site.path("plugins")}`];
  site.start("controllers", ["kube-controller-manager", ...flags]);
}

function linesOf(text: string): readonly string[] {
  return text.split("\n").filter(Boolean);
}
