/** Separates health reports from Raft messages, and drops the Raft messages that an untrustworthy node must not act on. */
import type { HealthReport, Message, NodeId } from "../../raft/mod.ts";
import type { Transport } from "../../transport/mod.ts";
import type { CommitFloor } from "./commit_floor.ts";

export class GuardedTransport implements Transport {
  onMessage: (message: Message) => void = () => undefined;
  onPeerDown?: (peer: NodeId) => void;
  onReporterDown: (peer: NodeId) => void = () => undefined;
  onReport: (message: HealthReport) => void = () => undefined;
  /** While set, the node cannot vote, lead or send snapshots. To Raft, this is an ordinary network partition. */
  isQuarantined = false;
  /** Null unless a peer has reported that this node lacks entries that it once had. */
  commitFloor: CommitFloor | null = null;

  constructor(private readonly inner: Transport) {
    inner.onPeerDown = (peer) => {
      this.onReporterDown(peer);
      this.onPeerDown?.(peer);
    };
    inner.onMessage = (message) => {
      if (message.kind === "HealthReport") this.onReport(message);
      else if (this.passes(message)) this.onMessage(message);
    };
  }

  get counters(): Transport["counters"] {
    return this.inner.counters;
  }

  send(messages: readonly Message[]): void {
    const isTrusted = !this.isQuarantined && this.commitFloor === null;
    this.inner.send(isTrusted ? messages : messages.filter((message) => this.passes(message)));
  }

  private passes(message: Message): boolean {
    return this.isQuarantined ? message.kind === "HealthReport" : this.commitFloor?.excludes(message) !== true;
  }

  connected(peer: NodeId): boolean {
    return this.inner.connected(peer);
  }

  queuedBytes(peer: NodeId): number {
    return this.inner.queuedBytes?.(peer) ?? 0;
  }

  close(): void {
    this.inner.close();
  }
}
