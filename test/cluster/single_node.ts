/** One node in this process with a real client port and storage in memory. A single node has no election to lose. */
import { tmpdir } from "node:os";
import { type Client, connect } from "../../src/connect.ts";
import { silentLogger as logger } from "../../src/lib/logger.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { newMembership, type Server } from "../../src/raft/mod.ts";
import { machineOf } from "../../src/runtime/host_statistics.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { foundCluster } from "../../src/server/founding.ts";
import { createService, type Service, type ServiceOptions } from "../../src/server/service_port.ts";
import { defaultServiceLimits, type ServiceLimits } from "../../src/service/limits.ts";
import { systemServicePlatform } from "../../src/service/platform.ts";
import { simHasher } from "../../src/sim/whole/world/platform.ts";
import { MemorySnapshots, MemoryStorage } from "../../src/storage/mod.ts";
import { defaultLimits, Node } from "../../src/store/groups/mod.ts";
import { Store, type ValueStorage } from "../../src/store/mod.ts";
import { MemoryNetwork } from "../transport/memory_network.ts";
import { supportedLevel } from "../../src/wire/mod.ts";
import { serve } from "../helpers/runtime.ts";
import { until } from "../helpers/until.ts";

/** Heartbeats are most of the CPU time of an idle node. */
const heartbeatMs = 50;

/** The flags that a printed command has for the space `default` of such a node. */
export const targetFlags = "--space default --cluster-id 012345-678da0";

/** A node whose internals a test can inspect. */
export interface TestNode {
  readonly id: number;
  readonly node: Node;
  readonly service: Service;
  /** `host:port`. */
  readonly endpoint: string;
  readonly url: string;
}

export interface SingleNodeOptions extends Pick<ServiceOptions, "allowedHosts" | "audit" | "page" | "tls"> {
  readonly limits?: Partial<ServiceLimits>;
  readonly clusterId?: string;
  /** Clusters with one id and different numbers have different lineages. */
  readonly directoryNumber?: number;
  /** Receives the log of the client port. */
  readonly logger?: ServiceOptions["logger"];
  /** Uses the hasher of the simulator, because each use of scrypt takes 60 ms of CPU time and 32 MiB. */
  readonly hasFastPasswords?: boolean;
  /** The segments and the cache of `default`. Without them, all values stay in memory. */
  readonly values?: ValueStorage;
  /** Called at each change of the node's state, from before its first election. */
  readonly onChange?: (node: Node) => void;
}

type Body = (node: TestNode & { readonly client: Client }) => Promise<void>;

export async function withSingleNode(...args: [Body] | [SingleNodeOptions, Body]): Promise<void> {
  const [options, body] = args.length === 1 ? [{}, ...args] : args;
  const started = await startSingleNode(options);
  const client = connect({ endpoints: [started.endpoint], timeoutMs: 20_000 });
  await body({ ...started, client }).finally(() => {
    client.close();
    started.node.stop();
    return started.service.stop();
  });
}

/** Resolves when the node is ready. */
export async function startSingleNode({
  limits,
  hasFastPasswords,
  values,
  onChange,
  clusterId = "0123456789abcdef0123456789abcdef",
  directoryNumber = 1,
  ...options
}: SingleNodeOptions = {}): Promise<TestNode> {
  const id = 1;
  const random = seededRandom(1);
  const servers: Server[] = [];
  const node = new Node(
    {
      ...{ id, cluster: "test", clusterId, directoryNumber, version: "0.0.0", pid: 1, servers },
      ...{ bootstrap: newMembership({ voters: [id] }), transportKind: "memory", clusterKey: null },
      limits: { ...defaultLimits, electionTimeoutMs: 3 * heartbeatMs, leaderlessTimeoutMs: 5, heartbeatMs },
    },
    {
      ...{ clock: systemClock, wallTime: () => Date.now(), random, logger, newMachine: () => new Store(0, values) },
      storage: new MemoryStorage({ autoComplete: true }),
      snapshots: new MemorySnapshots(),
      transport: new MemoryNetwork({ random, clusterId, encode: false }).attach(id),
    },
  );
  if (onChange !== undefined) node.onChange(() => onChange(node));
  foundCluster(node);
  const service = await createService({
    ...{ logger, ...options, node, runtime: { serve }, hostname: "127.0.0.1", port: 0 },
    platform: { ...systemServicePlatform, ...(hasFastPasswords && { passwords: simHasher(systemClock) }) },
    limits: { ...defaultServiceLimits, ...limits },
    machine: machineOf({ name: "bun", version: "0.0.0" }, { directory: tmpdir(), snapshots: "." }),
    start: {
      ...{ replicate: "127.0.0.1:4001", service: "127.0.0.1:5001", directory: tmpdir(), takes_faults: false },
      ...{ needs_certificate: false, election_timeout_ms: 3 * heartbeatMs, heartbeat_ms: heartbeatMs },
    },
  });
  const endpoint = `127.0.0.1:${service.port}`;
  servers.push({ id, replicate: "127.0.0.1:1", service: endpoint });
  await until(() => node.view(0).ready && node.view(0).level === supportedLevel);
  return { id, node, service, endpoint, url: `http://${endpoint}` };
}
