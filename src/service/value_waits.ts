/**
 * Holds back a transaction that reads values, until the leader has them in memory and has room for the results. In the
 * log, it would make every later write wait for the disk. Only the later writes of its own connection wait here, because
 * they keep their order.
 */
import { ProaError } from "../lib/errors.ts";
import { mark } from "../lib/simulation.ts";
import type { GroupId } from "../raft/mod.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import { areSingleKeyCommands } from "../wire/mod.ts";
import type { ServiceRequest } from "./request.ts";

interface AdmittedWrite {
  /** The size of the values that it reads. */
  readonly bytes: number;
  readonly load: ReturnType<NodeService["prefetch"]>;
  readonly at: number;
}

/** How long a transaction that needs a corrupt value waits for the leader to hand over. Milliseconds. */
const handoverMs = 1000;
/**
 * What the unfinished transactions may read together, so that their results fit into those of one log entry. A
 * transaction that reads very little never waits. Bytes.
 */
const readBytesMax = 16 * 1024 * 1024;
const exemptBytesMax = 4096;

export class ValueWaits {
  /** The connections that have a waiting write. A write without a connection stands for itself. */
  private readonly waiting = new Set<object>();
  /** By body. A write loads its values only once, even if a small cache has evicted them again. */
  private readonly admitted = new Map<Uint8Array, AdmittedWrite>();
  private readBytes = 0;
  /** The waiting connections that need room, and those whose wait is over. */
  private readonly throttled: object[] = [];
  private readonly ended: object[] = [];

  /** `retry` attempts the held writes again, in the order of their arrival. */
  constructor(
    private readonly options: { readonly node: NodeService; readonly clock: Clock },
    private readonly retry: () => void,
  ) {}

  isHolding({ body, connection = body }: ServiceRequest): boolean {
    return this.waiting.size > 0 && this.waiting.has(connection);
  }

  /** Returns null if the write may be proposed. */
  check(request: ServiceRequest): ProaError | "later" | null {
    const { node, clock } = this.options;
    const { group, body, connection = body } = request;
    if (this.isHolding(request)) return "later";
    if (areSingleKeyCommands(body)) return null;
    const earlier = this.admitted.get(body);
    if (earlier !== undefined) return this.checkLoaded(group, earlier);
    const bytes = node.view(group).role === "leader" ? node.bytesReadBy(group, body) : 0;
    if (bytes === 0) return null;
    if (bytes > exemptBytesMax && this.readBytes > 0 && this.readBytes + bytes > readBytesMax)
      this.throttled.push(connection);
    else {
      const load = node.prefetch(group, body);
      this.admitted.set(body, { bytes, load, at: clock.now() });
      this.readBytes += bytes;
      if (load === null) return null;
      mark("router: write waits for values from disk");
      load.whenReady(() => this.resume([connection]));
    }
    this.waiting.add(connection);
    return "later";
  }

  /** Call it when a request has ended in any way. */
  onEnd({ body }: ServiceRequest): void {
    const write = this.admitted.size === 0 ? undefined : this.admitted.get(body);
    if (write === undefined) return;
    this.admitted.delete(body);
    this.readBytes -= write.bytes;
    if (this.throttled.length > 0) this.resume(this.throttled.splice(0));
  }

  /** A leader could never apply an entry that needs a corrupt value, and the only voter could not start again. */
  private checkLoaded(group: GroupId, { load, at }: AdmittedWrite): ProaError | "later" | null {
    const { node, clock } = this.options;
    if (load === null || load.error === null || node.view(group).role !== "leader") return null;
    if (node.servers.length > 1 && clock.now() - at < handoverMs) return "later";
    return new ProaError("DATA_CORRUPT", `Cannot run the transaction on node ${node.id}: ${load.error.message}`, {
      hint: "start the missing members, overwrite or delete the key, or restore a backup",
    });
  }

  private resume(connections: readonly object[]): void {
    const isScheduled = this.ended.length > 0;
    for (const connection of connections) this.ended.push(connection);
    if (isScheduled) return;
    this.options.clock.defer(() => {
      for (const connection of this.ended.splice(0)) this.waiting.delete(connection);
      this.retry();
    });
  }
}
