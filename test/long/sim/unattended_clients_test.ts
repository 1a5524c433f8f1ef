/** Clients with certificates of two minutes, which no operator touches, on three secure hosts in virtual time. */
import { expect, test } from "bun:test";
import { HistoryPin } from "../../../src/client/history_pin.ts";
import { mirror } from "../../../src/client/watch/mirror.ts";
import { splitPem } from "../../../src/net/tls/pem.ts";
import { streamOf } from "../../../src/sim/run/random_draws.ts";
import { Administrator } from "../../../src/sim/whole/certificates/administrator.ts";
import { ContextMachine, endpointsOf } from "../../../src/sim/whole/certificates/context_machine.ts";
import { ManagedCluster } from "../../../src/sim/whole/certificates/managed_cluster.ts";
import { Revocations } from "../../../src/sim/whole/certificates/revocations.ts";
import { drawWholePlan } from "../../../src/sim/whole/plan.ts";
import { disposeClients, runInVirtualTime } from "../../../src/sim/whole/world/virtual_time.ts";
import { defaultSegmentLimits } from "../../../src/storage/mod.ts";
import { defaultLimits } from "../../../src/store/groups/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

const lifetimeMs = 120_000;
const commandIntervalMs = 3000;

class ShortLivedCluster extends ManagedCluster {
  override readonly certLifetime = lifetimeMs;
  override readonly space = defaultSpace;
}

interface Scene {
  readonly cluster: ManagedCluster;
  readonly administrator: Administrator;
  /** The context of the shell loop, of `proa run --restart`, of the lock holder and of the view. */
  readonly machines: readonly ContextMachine[];
  /** The values that the shell loop has written, and those that each follower has seen. */
  readonly values: Readonly<Record<"written" | "restarts" | "views", string[]>>;
  /** The client and the code of each error. */
  readonly failures: string[];
  /** Resolves after this many lifetimes since the export of the certificates. */
  readonly lifetimes: (count: number) => Promise<void>;
  /** Ends the shell loop, and gives its last write the time to arrive. */
  readonly stopWriting: () => Promise<void>;
}

test(
  "K6: clients last ten lifetimes, while the CA is rotated and every host is replaced",
  async () => {
    await withClients({ isWritable: true }, async (scene) => {
      const { cluster, administrator, machines, values, lifetimes } = scene;
      const [first, second, third, ...replacements] = cluster.machines;
      const { ca: oldCa } = await administrator.contextOn(first).admin.ca();

      // The first host leads, and leaves in good order while the rotation is running.
      await lifetimes(1.2);
      await administrator.rotate(oldCa, undefined, false);
      await administrator.addHost(replacements[0]);
      await administrator.removeHost(first);
      await cluster.wholeNodeOf(first).stop();
      cluster.retire(first);

      // The second host loses its power while it leads, and is replaced only a lifetime later.
      await lifetimes(3.4);
      await administrator.insist("transfer the leadership", ({ admin }) => admin.transferLeadership(second.id));
      cluster.retire(second);
      await lifetimes(4.4);
      await administrator.removeHost(second);
      await administrator.addHost(replacements[1]);

      // The third host is switched off right after its removal, and with it the last endpoint that was exported.
      await lifetimes(6.7);
      await administrator.addHost(replacements[2]);
      await administrator.removeHost(third);
      cluster.retire(third);

      // The disks of the three old hosts have the key of the second CA.
      await lifetimes(8);
      const { ca: exposedCa, previous } = await administrator.contextOn(replacements[0]).admin.ca();
      expect(previous).toBeNull();
      await administrator.rotate(exposedCa, undefined, false);
      await lifetimes(10);
      await scene.stopWriting();

      expect(scene.failures).toEqual([]);
      expect(values.written.length).toBeGreaterThan((9 * lifetimeMs) / commandIntervalMs);
      expect(values.restarts).toEqual(values.written);
      expect(values.views).toEqual(values.written);
      const { admin } = administrator.contextOn(replacements[0]);
      const status = await admin.ca();
      expect(status).toMatchObject({ previous: null, held_by: [], exposed_to: [] });
      expect(new Set([oldCa, exposedCa, status.ca]).size).toBe(3);
      for (const { file } of machines) {
        expect(file.endpoints.toSorted()).toEqual(endpointsOf(replacements));
        expect(file.ca).toBe(status.ca);
        expect(cluster.cryptography.hasSigned(status.ca, splitPem(file.cert)[0])).toBe(true);
      }
      const { certificates } = await admin.certificates();
      expect(certificates.filter(({ name }) => name === "shop")).toHaveLength(machines.length);
    });
  },
  Infinity,
);

test(
  "K3: the same clients lose their calls, events and lock after one lifetime if they cannot renew",
  async () => {
    await withClients({ isWritable: false }, async ({ cluster, administrator, values, failures, lifetimes }) => {
      await lifetimes(0.95);
      expect(failures).toEqual([]);
      await lifetimes(1.01);
      await administrator.contextOn(cluster.leader).library.put("config/version", "after the expiry");
      await lifetimes(1.25);
      expect(failures).toContain("shell loop: UNAUTHORIZED");
      expect(failures).toContain("lock holder: LOCK_LOST");
      expect([...values.restarts, ...values.views]).not.toContain("after the expiry");
    });
  },
  Infinity,
);

async function withClients(options: { isWritable: boolean }, body: (scene: Scene) => Promise<void>): Promise<void> {
  const plan = drawWholePlan(1, { nodes: 1, faults: [] });
  // Heartbeats are most of the cost of twenty minutes.
  const limits = { ...defaultLimits, electionTimeoutMs: 1500, heartbeatMs: 500 };
  const values = { limits: defaultSegmentLimits, cacheBytes: Infinity, loadMs: 1, loadWeight: 1 };
  const settings = { joiners: 5, limits, values, delayMs: 2, writeMs: 1, turnMs: 0 };
  const cluster = new ShortLivedCluster({ ...plan, ...settings }, null);
  await runInVirtualTime(cluster, async () => {
    const administrator = new Administrator(cluster, new Revocations(cluster), streamOf(1, "administrator"));
    await administrator.initialize();
    for (const host of cluster.machines.slice(1, 3)) await administrator.addHost(host);
    await body(await startClients(cluster, administrator, options));
  });
  await disposeClients(cluster);
  if (cluster.failure !== null) throw cluster.failure.error;
}

async function startClients(cluster: ManagedCluster, administrator: Administrator, options): Promise<Scene> {
  const { admin } = administrator.contextOn(cluster.leader);
  await admin.addRole({ name: "shop", rights: [{ access: "readwrite", start: "" }] });
  await admin.addUser({ name: "shop", password: null, roles: ["shop"] });
  const exportedAt = cluster.timeline.now;
  const machines = [];
  for (const name of ["shell loop", "run --restart", "lock holder", "view"]) {
    const key = cluster.cryptography.newPrivateKey();
    const request = { user: "shop", public_key: cluster.cryptography.publicKeyOf(key), lifetime_ms: lifetimeMs };
    const { certificate: cert, ca } = await admin.issueCertificate(request);
    machines.push(
      new ContextMachine(cluster, name, { endpoints: endpointsOf(cluster.members), ca, cert, key }, options),
    );
  }
  const [shell, runner, holder, viewer] = machines;
  const values = { written: [], restarts: [], views: [] };
  const failures = [];
  const failureOf = (name: string) => (error) => void failures.push(`${name}: ${error.code ?? error.stack}`);

  let isWriting = true;
  const put = async (value: string): Promise<void> => {
    const request = { method: "PUT", path: "/v1/kv/config/version", body: value, once: { id: undefined } };
    await shell.command((http) => http.write({ ...request, operationName: "put" }));
    values.written.push(value);
  };
  const repeatPut = async (): Promise<void> => {
    for (let count = 1; isWriting; count++) {
      await put(String(count)).catch(failureOf(shell.name));
      await cluster.sleep(commandIntervalMs);
    }
  };
  const restartOnChange = async (): Promise<void> => {
    for await (const items of mirror(runner.connect(), "config/", undefined, new HistoryPin()))
      values.restarts.push(...items.map(({ value }) => Buffer.from(value).toString()));
  };
  const followView = async (): Promise<void> => {
    for await (const state of viewer.connect().prefix("config/").follow()) values.views.push(...state.values());
  };
  restartOnChange().catch(failureOf(runner.name));
  followView().catch(failureOf(viewer.name));
  const lock = await holder.connect().lock("job");
  lock.lost.addEventListener("abort", () => failureOf(holder.name)(lock.lost.reason));
  await cluster.sleep(1000);
  const writing = repeatPut();

  return {
    cluster,
    administrator,
    machines,
    values,
    failures,
    lifetimes: (count) => cluster.sleep(exportedAt + count * lifetimeMs - cluster.timeline.now),
    stopWriting: () => ((isWriting = false), writing),
  };
}
