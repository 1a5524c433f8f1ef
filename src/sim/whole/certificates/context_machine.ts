/** A client machine that has imported a connection file. Its context is in memory, and the real keeper maintains it. */
import { Client } from "../../../client/client.ts";
import { ClusterChoice } from "../../../client/cluster_choice.ts";
import { ContextKeeper } from "../../../client/context/keeper.ts";
import { addressIn } from "../../../client/context/members.ts";
import type { ContextState } from "../../../client/context/state.ts";
import type { ContextChange, ContextStorage } from "../../../client/context/storage.ts";
import type { Authentication } from "../../../client/credentials.ts";
import { HttpClient } from "../../../client/http/client.ts";
import { plainHttp } from "../../../client/security.ts";
import { ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import { mark } from "../../../lib/simulation.ts";
import { splitPem } from "../../../net/tls/pem.ts";
import type { Platform } from "../../../runtime/platform.ts";
import { happens } from "../../run/random_draws.ts";
import type { Host } from "../../world/host.ts";
import { serverOf } from "../../world/incarnation.ts";
import type { ManagedCluster } from "./managed_cluster.ts";

/** The texts are PEM. */
export interface ConnectionFile extends Readonly<Record<"ca" | "cert" | "key", string>> {
  readonly endpoints: readonly string[];
}

interface MachineOptions {
  /** False for a CI job or a read-only home directory, which get no keeper. */
  readonly isWritable: boolean;
  /** Of each call. Default: 5 s, as in the product. */
  readonly timeoutMs?: number;
  readonly observe?: (platform: Platform) => Platform;
}

export class ContextMachine {
  readonly isWritable: boolean;
  readonly random: Random;
  /** While set, no certificate can be saved. The smaller parts of a change may fit. */
  isDiskFull = false;
  private state: ContextState;
  private readonly platform: Platform;
  private readonly timeoutMs: number;
  private readonly storage: ContextStorage;

  constructor(
    private readonly cluster: ManagedCluster,
    readonly name: string,
    /** What the context holds now. */
    public file: ConnectionFile,
    { isWritable, timeoutMs = 5000, observe = (platform) => platform }: MachineOptions,
  ) {
    const { platform, process, random } = cluster.newClient(name);
    const { cryptography } = cluster;
    this.state = { follows: true, members: file.endpoints, checksum: "" };
    [this.isWritable, this.timeoutMs, this.platform, this.random] = [isWritable, timeoutMs, observe(platform), random];
    this.storage = {
      copyId: String(process.id),
      read: () => ({ ...this.file, state: this.state }),
      change: (decide) => Promise.try(() => this.save(decide({ ...this.file, state: this.state }))),
      inspect: (pem) => {
        const [leaf = ""] = splitPem(pem);
        const { name: commonName, from, until } = cryptography.detailsOf(leaf);
        const times = { validFrom: from.getTime(), expiresAt: until.getTime() };
        return Promise.resolve({ keyId: cryptography.keyIdOf(leaf), name: commonName, ...times });
      },
    };
  }

  /** Runs one command of the CLI, which shares nothing with earlier commands but the context. */
  async command<T>(run: (http: HttpClient) => Promise<T>): Promise<T> {
    const { platform } = this;
    const authentication = this.newAuthentication();
    const { keeper } = authentication;
    const unsubscribe = keeper?.subscribe(() => undefined);
    const endpoints = this.file.endpoints.map(addressIn);
    const deadline = platform.clock.now() + this.timeoutMs;
    const clusters = new ClusterChoice(endpoints);
    try {
      return await run(new HttpClient({ ...authentication, platform, endpoints, clusters, deadline }));
    } finally {
      await keeper?.settle();
      unsubscribe?.();
    }
  }

  /** Starts a program that calls `connectFromEnv`. */
  connect(): Client {
    const options = { endpoints: this.file.endpoints, timeoutMs: this.timeoutMs };
    const client = new Client(options, this.platform, undefined, this.newAuthentication());
    this.cluster.sockets.disposals.add(() => client.close());
    return client;
  }

  private newAuthentication(): Authentication {
    const { storage, platform } = this;
    const materialFor = (): Omit<ConnectionFile, "endpoints"> => {
      const { ca, cert, key } = this.file;
      return { ca, cert, key };
    };
    const given = {
      security: { ...plainHttp, hasOwnCa: true, materialFor },
      authorization: null,
      clusterId: undefined,
    };
    return this.isWritable ? { ...given, keeper: new ContextKeeper({ ...given, storage, platform }) } : given;
  }

  private save(change: ContextChange | null): boolean {
    if (change === null) return false;
    const { ca = this.file.ca, cert = this.file.cert, endpoints = this.file.endpoints } = change;
    if (this.isDiskFull && (change.cert !== undefined || happens(this.random, 0.3))) {
      if (happens(this.random, 0.5)) this.file = { ...this.file, ca };
      if (change.cert !== undefined) mark("renewal: certificate not saved");
      throw new ProaError("LOCAL_RESOURCE", "Cannot write the context: the disk is full");
    }
    this.file = { ...this.file, ca, cert, endpoints };
    this.state = change.state;
    return true;
  }
}

/** As a connection file lists the hosts, in sorted order. */
export function endpointsOf(hosts: readonly Host[]): readonly string[] {
  return hosts.map(({ id }) => `https://${serverOf(id).service}`).toSorted();
}
