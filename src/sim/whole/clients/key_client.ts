/** A client that reads and writes a few contended keys, one call at a time. */
import type { Session } from "./session.ts";
import type { Host } from "../../world/host.ts";
import type { CallRequest, Floors } from "../checks/calls.ts";
import { type ProtocolName, keyProtocol } from "./key_protocols.ts";
import { pick, waitMs } from "../../run/random_draws.ts";
import type { ProaError } from "../../../lib/errors.ts";
import { check } from "../../run/violation.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";
import { otherSpace } from "../checks/ledger.ts";

/** The role `team` may read and write these keys. */
export const keyPrefix = "k/";
const counterKey = `${keyPrefix}counter`;

const operationNames = ["put", "put", "put", "swap", "delete", "get", "get", "stale", "list", "incr"] as const;
export type OperationName = (typeof operationNames)[number];

export class KeyClient {
  /** The increments that may have been applied. */
  increments = 0;

  constructor(
    readonly session: Session,
    private readonly protocol: ProtocolName,
  ) {}

  async run(isOver: () => boolean): Promise<void> {
    const { session } = this;
    const { cluster, random } = session;
    while (!isOver()) {
      const error = await this.call(pick(random, operationNames), cluster.pickNode(random));
      await session.onError(error);
      await cluster.sleep(waitMs(random, cluster.plan.pauseMs));
    }
  }

  /** Returns the error of the call, or null. */
  call(operation: OperationName, host: Host): Promise<ProaError | null> {
    const { session } = this;
    const { cluster, random, identity, space } = session;
    const { calls } = cluster;
    const ledger = cluster.ledger.of(space);
    const api = keyProtocol(this.protocol, session, host);
    const key = keyPrefix + pick(random, cluster.plan.keys);
    const request = (access: "read" | "write", floors?: Floors): CallRequest => ({
      ...{ identity, space, floors, node: api.node, need: { access, key } },
      description: `${this.protocol} ${operation} ${key}`,
    });
    if (operation === "incr" && this.protocol === "library") return this.increment(request("write"));
    if (operation === "list" && api.list !== undefined) {
      const list = api.list.bind(api);
      return calls.run(request("read"), async (call) => {
        const { contents, revision } = await list(keyPrefix);
        calls.onListed(call, keyPrefix, contents, revision);
      });
    }
    if (operation === "delete") {
      return calls.run(request("write"), async (call) => {
        const revision = await api.delete(key);
        if (revision !== null) calls.onWritten(call, key, null, revision);
        else calls.onRead(call, key, "no key", (version) => (version?.value ?? null) === null);
      });
    }
    if (operation === "put" || operation === "swap") {
      const expected = operation === "swap" ? ledger.versionAt(key, ledger.floor) : undefined;
      const ifRevision = expected?.value === null ? undefined : expected?.revision;
      return calls.run(request("write"), async (call) => {
        const revision = await api.put(key, call.marker, ifRevision);
        if (revision === null) {
          calls.refuse(call);
          return calls.onRead(
            call,
            key,
            `another revision than ${ifRevision}`,
            (version) => version?.revision !== ifRevision,
          );
        }
        calls.onWritten(call, key, call.marker, revision);
        const isConditionMet = ifRevision === undefined || ledger.versionAt(key, revision - 1) === expected;
        check(isConditionMet, "U1", () => `${call.marker} was written although its condition did not hold (U1)`);
      });
    }
    const isStale = operation === "stale";
    const joinedAt = api.node === undefined || space !== defaultSpace ? null : cluster.stateOf(host).joinedAt;
    return calls.run(request("read", isStale ? (joinedAt ?? { revision: 1, policy: 0 }) : undefined), async (call) => {
      const value = await api.get(key, isStale ? "stale" : "linearizable");
      calls.onRead(call, key, value ?? "no key", (version) => (version?.value ?? null) === value);
    });
  }

  private async increment(request: CallRequest): Promise<ProaError | null> {
    const { cluster, library } = this.session;
    this.increments++;
    const error = await cluster.calls.run(request, async (call) => {
      const sum = String(await library.incr(counterKey));
      const revision = cluster.ledger
        .of(call.space)
        .find(counterKey, call.floors.revision, (version) => version?.value === sum);
      cluster.calls.onWritten(call, counterKey, sum, revision ?? 0);
    });
    if (error?.applied === "no") this.increments--;
    return error;
  }
}

/** No increment was applied twice, or after it was refused. */
export function checkCounters({ ledger }: WholeCluster, clients: readonly KeyClient[]): void {
  for (const space of [defaultSpace, otherSpace]) {
    const count = Number(ledger.of(space).versionAt(counterKey, Infinity)?.value ?? 0);
    const sent = clients.reduce((sum, client) => sum + (client.session.space === space ? client.increments : 0), 0);
    check(count <= sent, "U2", () => `the counter in ${space} is at ${count} after ${sent} increments (U2)`);
  }
}
