/** Runs the Kubernetes manifest and the Compose file on separate hosts. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { parse, parseAllDocuments } from "yaml";
import type { Host } from "../e2e/host.ts";
import { until } from "../helpers/until.ts";
import { hostsTest } from "./host_network.ts";

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
const manifest = read("deploy/kubernetes/proa.yaml");
const preShared = "0123456789abcdef".repeat(4);

interface Container extends Record<
  "livenessProbe" | "readinessProbe",
  { httpGet: { scheme: string; port: number; path: string } }
> {
  args: string[];
  env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
}

const podName = (ordinal: number): string => `proa-${ordinal}.proa-peers.test.svc.cluster.local`;

hostsTest(
  "a pod that lost its volume rejoins and never creates a second cluster",
  [],
  [0, 1, 2].map(podName),
  async (host) => {
    const set = parseAllDocuments(manifest).at(-1)?.toJS() as {
      spec: { template: { spec: { containers: [Container] } } };
    };
    const [{ args, env, livenessProbe, readinessProbe }] = set.spec.template.spec.containers;
    const pod = (ordinal: number): Host => host(podName(ordinal));
    const start = async (ordinal: number, text?: string): Promise<void> => {
      const values: Record<string, string> = { "metadata.name": `proa-${ordinal}`, "metadata.namespace": "test" };
      const expand = (word: string): string => word.replace(/\$\((.*?)\)/g, (all, name: string) => values[name] ?? all);
      for (const { name, value, valueFrom } of env)
        values[name] = expand(value ?? `$(${valueFrom?.fieldRef.fieldPath})`);
      await pod(ordinal).ok(
        `mkdir -p run/secrets/proa data/lost+found && printf ${preShared} > run/secrets/proa/token`,
      );
      await pod(ordinal).start(`proa ${args.map(expand).join(" ").replaceAll("=/", "=/mnt/")}`, text);
    };
    const probes = (): Promise<string[]> =>
      Promise.all(
        [livenessProbe, readinessProbe].map(({ httpGet: { scheme, port, path } }) =>
          pod(1).ok(`curl -sk -o /dev/null -w '%{http_code}' ${scheme}://10.77.0.1:${port}${path}`),
        ),
      );

    await Promise.all([0, 1, 2].map((ordinal) => start(ordinal)));
    await pod(0).ok("proa wait members 1,2,3 && proa put greeting hello");
    await pod(1).ok("proa get greeting && proa node stop --data data");
    expect(await probes()).toEqual(["200", "200"]);

    await Promise.all([pod(0).wipe(), pod(1).kill(), pod(2).kill()]);
    await start(0, "waiting to join");
    expect(await probes()).toEqual(["200", "503"]);
    await start(1);
    expect(
      await pod(1).ok(
        `proa get greeting --consistency stale -e ${podName(0)}:5001,${podName(1)}:5001 --cert data/pki/root.crt`,
      ),
    ).toBe("hello");
    await start(2);
    await pod(0).logs("node 4 has caught up");
    const viaService = "--resolve proa:5001:10.77.0.1 --cacert ca.crt --cert root.crt --key root.key https://proa:5001";
    await until(
      "the Service name",
      async () => (await pod(0).run(`cd data/pki && curl -s ${viaService}/v1/kv/greeting`)).stdout === "hello",
    );
  },
);

interface Service {
  command: string[];
  environment: Record<string, string>;
  healthcheck: { test: string[] };
}

const { services } = parse(read("deploy/compose/compose.yaml"), { merge: true }) as {
  services: Record<string, Service>;
};

hostsTest(
  "the Compose services form a cluster and pass their health checks",
  [],
  Object.keys(services),
  async (host) => {
    const line = (words: readonly string[]): string =>
      words
        .join(" ")
        .replaceAll("=/", "=/mnt/")
        .replace(/\$\{PROA_JOIN_TOKEN.*?\}/, preShared);
    await Promise.all(
      Object.entries(services).map(([name, { command, environment }]) =>
        host(name).start(line([...Object.entries(environment).map((pair) => pair.join("=")), "proa", ...command])),
      ),
    );
    expect(await host("proa-1").ok("proa wait members 1,2,3")).toBe("voters 1,2,3");
    for (const [name, { healthcheck }] of Object.entries(services))
      await host(name).ok(line(healthcheck.test.slice(1)));
  },
);
