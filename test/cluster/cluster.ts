/** What a test can do with a cluster, whether its nodes are processes or run in virtual time. */
import type { Json } from "../../src/api/types.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { type Link, linksBetween } from "../../src/sim/world/links.ts";
import { until, untilDone } from "../helpers/until.ts";

export type NodeStatus = Json<"status">;
type Statuses = readonly (NodeStatus | null)[];

export abstract class Cluster {
  /** All nodes, whether they run or not. */
  abstract readonly ids: readonly number[];
  /** The client port of a node, as `host:port`. */
  abstract endpoint(id: number): string;
  abstract start(id: number): void;
  abstract kill(id: number): Promise<void> | void;
  /** Freezes a node until {@link resume}. Its clock keeps running and its connections stay open. */
  abstract pause(id: number): void;
  abstract resume(id: number): void;
  /** Drops the Raft messages on these links until {@link heal}. Clients still reach every node. */
  abstract cut(links: readonly Link[]): Promise<void> | void;
  abstract heal(): Promise<void> | void;

  /** Cuts each of these nodes off from all other nodes. */
  isolate(...ids: readonly number[]): Promise<void> | void {
    return this.cut(linksBetween(ids, this.ids));
  }

  get endpoints(): string {
    return this.ids.map((id) => this.endpoint(id)).join(",");
  }

  fetch(id: number, path: string, init: RequestInit = {}): Promise<Response> {
    return fetch(`http://${this.endpoint(id)}${path}`, init);
  }

  /** Null if the node does not respond within a second. */
  status(id: number): Promise<NodeStatus | null> {
    return this.probe(id, "/api/status", (response) => response.json());
  }

  /** Waits for the status of a running node. */
  statusOf(id: number): Promise<NodeStatus> {
    return untilDone(`node ${id} reports its status`, () => this.status(id), {
      progress: () => this.loggedProgress(id),
    });
  }

  statuses(ids = this.ids): Promise<Statuses> {
    return Promise.all(ids.map((id) => this.status(id)));
  }

  /** Waits for the node among `ids` that leads the newest term and is ready to serve. */
  leader(ids = this.ids): Promise<number> {
    return until("a leader is ready", async () => {
      const leaders = (await this.statuses(ids)).flatMap((status) => (status?.role === "leader" ? [status] : []));
      const id = leaders.sort((a, b) => b.term - a.term)[0]?.node_id;
      return id !== undefined && this.probe(id, "/readyz", ({ ok }) => ok && id);
    });
  }

  /** Waits until all nodes have applied the same entries and have the same state. */
  async caughtUp(): Promise<void> {
    await this.untilDone("all nodes have the same state", (statuses) => {
      const states = statuses.map((status) => status && `${status.applied_index} ${status.state_hash}`);
      return states.every((state) => state !== null && state === states[0]);
    });
  }

  /** Waits until a node has applied all that is committed now, while clients keep writing. */
  async caughtUpUnderLoad(id: number): Promise<void> {
    const wanted = (await this.statusOf(await this.leader())).applied_index;
    const hasApplied = ([status]: Statuses): boolean => (status?.applied_index ?? -1) >= wanted;
    await this.untilDone(`node ${id} has applied ${wanted}`, hasApplied, [id]);
  }

  /** Waits for as long as the last of these nodes applies entries, or any of them transfers or stores data. */
  untilDone(what: string, isDone: (statuses: Statuses) => boolean | Promise<boolean>, ids = this.ids): Promise<true> {
    let statuses: Statuses = [];
    const condition = async (): Promise<boolean> => {
      statuses = await this.statuses(ids);
      return isDone(statuses);
    };
    const progress = (): string =>
      JSON.stringify({
        applied: Math.min(...statuses.map((status) => status?.applied_index ?? 0)),
        snapshots: statuses.map((status) => status?.snapshot_index),
        segmentBytes: statuses.map((status) => status?.storage?.segment_bytes),
        logged: ids.map((id) => this.loggedProgress(id)),
      });
    return untilDone(what, condition, { progress });
  }

  /** Only the log shows how far a transfer or a start is. In virtual time, their duration is the same on any machine. */
  protected loggedProgress(_id: number): string {
    return "";
  }

  private probe<T>(id: number, path: string, read: (response: Response) => T | Promise<T>): Promise<T | null> {
    const { clock } = systemPlatform;
    const timeout = new AbortController();
    const cancel = clock.at(clock.now() + 1000, () => timeout.abort());
    const result = this.fetch(id, path, { signal: timeout.signal }).then(read);
    return result.catch(() => null).finally(cancel);
  }
}
