/**
 * Holds a transaction back until the leader has the values that it reads in memory. In the log, it would make every
 * later write wait for the disk. Only the later writes of its own connection wait here, because they keep their order.
 */
import { ProaError } from "../lib/errors.ts";
import { mark } from "../lib/simulation.ts";
import type { GroupId, NodeId } from "../raft/mod.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import { areSingleKeyCommands } from "../wire/mod.ts";
import type { ServiceRequest } from "./request.ts";

type Load = NonNullable<ReturnType<NodeService["prefetch"]>>;

/** How long a transaction that needs a corrupt value waits for the leader to hand over. Milliseconds. */
const handoverMs = 1000;

export class ValueWaits {
  /** The connections that have a waiting write. A write without a connection stands for itself. */
  private readonly waiting = new Set<object>();
  /** A write waits only once, even if a small cache has evicted its values again. */
  private readonly loaded = new WeakMap<Uint8Array, { readonly load: Load; readonly at: number }>();
  private ended: object[] = [];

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
    const earlier = this.loaded.get(body);
    if (earlier !== undefined) return this.checkLoaded(group, earlier.load, earlier.at);
    const load = node.prefetch(group, body);
    if (load === null) return null;
    mark("router: write waits for values from disk");
    this.waiting.add(connection);
    this.loaded.set(body, { load, at: clock.now() });
    load.whenReady(() => {
      if (this.ended.push(connection) === 1) clock.defer(() => this.resume());
    });
    return "later";
  }

  /** A leader could never apply an entry that needs a corrupt value, and the only voter could not start again. */
  private checkLoaded(group: GroupId, { error }: Load, startedAt: number): ProaError | "later" | null {
    const { node, clock } = this.options;
    if (error === null || node.view(group).role !== "leader") return null;
    if (node.servers.length > 1 && clock.now() - startedAt < handoverMs) return "later";
    return new ProaError("DATA_CORRUPT", `Cannot run the transaction on node ${node.id}: ${error.message}`, {
      hint: "start the missing voters, overwrite or delete the key, or restore a backup",
    });
  }

  private resume(): void {
    for (const connection of this.ended) this.waiting.delete(connection);
    this.ended = [];
    this.retry();
  }
}

export function slowDiskError(node: NodeId, timeoutMs: number): ProaError {
  const reason = `node ${node} did not read the values of a transaction from its disk within ${timeoutMs} ms`;
  return new ProaError("OVERLOADED", `Cannot write: ${reason}`, { hint: "try again, or check the disk of that node" });
}
