/** Three nodes of the real classes that exist only in memory. They share no state with the node of this process. */
import { written } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import { silentLogger as logger } from "../../lib/logger.ts";
import { seededRandom } from "../../lib/random.ts";
import { throwUncaught } from "../../net/http/failure_boundary.ts";
import { serveHttp } from "../../net/http/server.ts";
import type { ServeOptions } from "../../net/http/types.ts";
import { newMembership, type NodeId } from "../../raft/mod.ts";
import { timeOfDay } from "../../runtime/system_clock.ts";
import type { ServiceContext } from "../../service/context.ts";
import { groupZero } from "../../service/group.ts";
import { serviceLimitsFor } from "../../service/limits.ts";
import { type ServicePlatform, systemServicePlatform } from "../../service/platform.ts";
import {
  defaultSegmentLimits,
  MemoryFolder,
  MemorySnapshots,
  MemoryStorage,
  SegmentedLog,
  SegmentFiles,
  SegmentStore,
} from "../../storage/mod.ts";
import { type Clock, defaultLimits } from "../../store/groups/mod.ts";
import { Store, ValueCache } from "../../store/mod.ts";
import { clusterIdBytes, defaultSpace, writeRules } from "../../wire/mod.ts";
import { assembleNode, type Assembly, healthInMemory } from "../assemble_node.ts";
import { MemoryNetwork } from "./memory_network.ts";

const ids = [1, 2, 3];
const clusterId = "5c".repeat(16);
const user = "scratch";
/** What each node believes it has of memory and of disk. */
const capacityBytes = 2 ** 32;

export const ports = { peer: 1, service: 2, etcd: 3 } as const;
export const hostOf = (id: NodeId): string => `scratch-${id}.invalid`;

export class ScratchCluster {
  readonly network: MemoryNetwork;
  readonly platform: ServicePlatform;
  readonly members: ServiceContext[] = [];

  constructor(readonly clock: Clock) {
    const network = (this.network = new MemoryNetwork(clock, clusterIdBytes(clusterId)));
    const refuse = (): Promise<never> => Promise.reject(new ProaError("UNREACHABLE", "A scratch node has no network"));
    this.platform = {
      ...systemServicePlatform,
      openWebSocket: (endpoint, path, { headers }) => network.openWebSocket(endpoint, path, headers),
      fetch: refuse,
      resolveHost: refuse,
      openBackupTarget: refuse,
    };
  }

  /** Null while no leader is ready. */
  get leader(): ServiceContext | null {
    return this.members.find(({ node }) => node.isEstablishedLeader(groupZero) && node.view(groupZero).ready) ?? null;
  }

  /** Starts the nodes, which stop with `running`. Calls `beforeNode` for each. */
  async start(running: AsyncDisposableStack, servesEtcd: boolean, beforeNode: () => Promise<void>): Promise<void> {
    const { platform, network } = this;
    const runtime = { listen: network.listen, serve: (options: ServeOptions) => serveHttp(options, network.listen) };
    const limits = serviceLimitsFor(capacityBytes);
    for (const id of ids) {
      await beforeNode();
      const hostname = hostOf(id);
      const etcd = servesEtcd ? { hostname, port: ports.etcd, address: `${hostname}:${ports.etcd}` } : null;
      const assembled = assembleNode(this.assemblyOf(id), running);
      const { service } = await assembled.listen({ runtime, platform, limits, hostname, port: ports.service, etcd });
      this.members.push(service.context);
    }
  }

  /** With `hasUsers`, enables authentication, and returns the token of a user. */
  async configure({ node, access }: ServiceContext, hasUsers: boolean): Promise<string | null> {
    const write = (commands: Uint8Array): Promise<unknown> =>
      new Promise((done) => node.write(groupZero, { commands, count: 1 }, done));
    if (!hasUsers) return null;
    const secret = new Uint8Array(0);
    const right = { access: "readwrite", space: defaultSpace, start: Buffer.from("/"), end: Buffer.from("0") } as const;
    await write(
      written(writeRules, [
        { kind: "addUser", name: "root", secret },
        { kind: "giveRole", name: "root", role: "root" },
        { kind: "addRole", name: user },
        { kind: "allow", name: user, right },
        { kind: "addUser", name: user, secret },
        { kind: "giveRole", name: user, role: user },
        { kind: "enable", secret: this.platform.randomBytes(32) },
      ]),
    );
    const created = access.rules.users.get(user);
    return created === undefined ? null : access.tokenOf(created, 3_600_000, { isForEtcd: true });
  }

  private assemblyOf(id: NodeId): Assembly {
    const { clock } = this;
    const servers = ids.map((member) => ({
      id: member,
      replicate: `${hostOf(member)}:${ports.peer}`,
      service: `${hostOf(member)}:${ports.service}`,
    }));
    const folder = new MemoryFolder();
    const segments = new SegmentStore(new SegmentFiles(folder, folder), defaultSegmentLimits);
    const cache = new ValueCache();
    return {
      config: {
        id,
        clusterId,
        servers,
        cluster: "scratch",
        version: "0",
        pid: 0,
        transportKind: "tcp",
        clusterKey: null,
        directoryNumber: 2 ** 47 + id, // real ones do not fit 32 bits either
        bootstrap: newMembership({ voters: ids, servers }),
        limits: defaultLimits,
      },
      ports: {
        transport: this.network.transportOf(id),
        logger,
        timeOfDay,
        clock,
        storage: new SegmentedLog(new MemoryStorage({ autoComplete: true }), segments),
        snapshots: new MemorySnapshots(),
        random: seededRandom(id),
        newMachine: (group) => new Store(id, { segments: segments.of(group), cache }),
      },
      health: healthInMemory(cache, capacityBytes),
      exit: throwUncaught,
    };
  }
}
