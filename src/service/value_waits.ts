/**
 * Holds a transaction back until the leader has the values that it reads in memory. In the log, it would make every
 * later write wait for the disk. Only the later writes of its own connection wait here, because they keep their order.
 */
import { ProaError } from "../lib/errors.ts";
import { mark } from "../lib/simulation.ts";
import type { NodeId } from "../raft/mod.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import { areSingleKeyCommands } from "../wire/mod.ts";
import type { ServiceRequest } from "./request.ts";

export class ValueWaits {
  /** The connections that have a waiting write. A write without a connection stands for itself. */
  private readonly waiting = new Set<object>();
  /** A write waits only once, even if a small cache has evicted its values again. */
  private readonly loaded = new WeakSet<Uint8Array>();
  private ended: object[] = [];

  /** `retry` attempts the held writes again, in the order of their arrival. */
  constructor(
    private readonly options: { readonly node: NodeService; readonly clock: Clock },
    private readonly retry: () => void,
  ) {}

  isHolding({ body, connection = body }: ServiceRequest): boolean {
    return this.waiting.size > 0 && this.waiting.has(connection);
  }

  /** Returns whether the write must wait. */
  hold(request: ServiceRequest): boolean {
    const { group, body, connection = body } = request;
    if (this.isHolding(request)) return true;
    const load = areSingleKeyCommands(body) || this.loaded.has(body) ? null : this.options.node.prefetch(group, body);
    if (load === null) return false;
    mark("router: write waits for values from disk");
    this.waiting.add(connection);
    this.loaded.add(body);
    load.whenReady(() => {
      if (this.ended.push(connection) === 1) this.options.clock.defer(() => this.resume());
    });
    return true;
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
