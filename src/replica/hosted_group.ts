/**
 * One group on this node, with what has to do with disk and network alone: writes that were confirmed and that its core does not know
 * of yet, messages that wait for a write, and the notes of what is committed.
 */
import type { EventLog } from "../events/mod.ts";
import type { Due } from "../lib/deadline_heap.ts";
import { RingQueue } from "../lib/ring_queue.ts";
import type { GroupId, Membership, Message, Millis, Persist, Ready } from "../raft/mod.ts";
import type { Storage } from "../storage/mod.ts";
import type { Transport } from "../transport/mod.ts";
import type { Clock } from "./clock.ts";
import type { Group } from "./group.ts";
import type { Machine } from "./machine.ts";

/** How long a commit may wait to be noted, in milliseconds. */
const notePauseMs = 10;

export interface HostedGroupPorts<M extends Machine> {
  readonly id: GroupId;
  readonly group: Group<M>;
  readonly events: EventLog;
  readonly storage: Storage;
  readonly transport: Transport;
  readonly clock: Clock;
  /** Called before anything is sent to the members of a new configuration. */
  readonly onMembership: () => void;
}

export class HostedGroup<M extends Machine = Machine> implements Due {
  due: Millis = Infinity;
  place = -1;
  readonly id: GroupId;
  readonly group: Group<M>;
  readonly events: EventLog;
  /** Whether the next turn looks after it. */
  isListed = false;
  /** Whether this node has let go of it. */
  isGone = false;
  /** Writes that storage confirmed and the core does not know of yet. */
  private readonly confirmed = new RingQueue<number>();
  /** Messages that leave once the write `seq` of this group is durable. */
  private readonly promised = new RingQueue<{ readonly seq: number; readonly messages: readonly Message[] }>();
  /** The configuration when the ports were last told. */
  private membership: Membership;
  /** The newest entry that storage was asked to note as committed. */
  private notedIndex = 0;
  private noteIsDue = false;

  constructor(private readonly ports: HostedGroupPorts<M>) {
    this.id = ports.id;
    this.group = ports.group;
    this.events = ports.events;
    this.membership = ports.group.raft.view.membership;
  }

  /** Asks the core once what to do. */
  takeReady(): Ready | null {
    const ready = this.group.takeReady();
    if (ready === null) return null;
    this.events.addAll(ready.events);
    const { membership } = this.group.raft.view;
    if (membership !== this.membership) {
      this.membership = membership;
      this.ports.onMembership();
    }
    return ready;
  }

  sendChunks({ chunkOrders }: Ready): void {
    const { snapshotter, raft } = this.group;
    const messages = chunkOrders.map((order) => snapshotter.read(raft, order)).filter((message) => message !== null);
    this.ports.transport.send(messages);
  }

  /** `write` is about to be handed to storage. */
  onWrite(write: Persist): void {
    this.group.snapshotter.onWrite(write);
    if (write.thenSend.length > 0) this.promised.push({ seq: write.seq, messages: write.thenSend });
  }

  /** Storage has confirmed a write of this group: {@link takeConfirmed} goes on from there. */
  onPersisted(seq: number): void {
    this.confirmed.push(seq);
  }

  /** Tells the core what is durable, and only then lets go what promised it (rules P1 and P2). */
  takeConfirmed(now: Millis): void {
    const { group, confirmed, promised } = this;
    for (let seq = confirmed.shift(); seq !== undefined; seq = confirmed.shift()) {
      group.raft.persisted(seq, now);
      this.events.addAll(group.raft.takeEvents()); // what is on disk is told before another node can answer to it
      group.snapshotter.onPersisted(seq);
      for (let first = promised.peek(); first !== undefined && first.seq <= seq; first = promised.peek()) {
        this.ports.transport.send(this.stillTrue(first.messages));
        promised.shift();
      }
    }
  }

  /** Drops acknowledgements to an earlier leader: a later one may have truncated the entries meanwhile (rule P2). */
  private stillTrue(promises: readonly Message[]): readonly Message[] {
    const { term } = this.group.raft.view;
    const isOld = (message: Message): boolean => message.kind === "AppendEntriesResponse" && message.term < term;
    return promises.some(isOld) ? promises.filter((message) => !isOld(message)) : promises;
  }

  /** For the next start: without a majority it serves what it knows to be committed. */
  noteCommitted(): void {
    const { committedHere } = this.group.raft.view.log;
    if (this.noteIsDue || committedHere === null || committedHere.index <= this.notedIndex) return;
    this.noteIsDue = true;
    const { clock, storage } = this.ports;
    // Under load the next write takes it along; one that is noted beside each write slows the disk by a tenth.
    clock.at(clock.now() + notePauseMs, () => {
      this.noteIsDue = false;
      const newest = this.group.raft.view.log.committedHere;
      if (this.isGone || newest === null) return;
      this.notedIndex = newest.index;
      storage.noteCommitted(this.id, newest);
    });
  }

  /** Answers all requests that wait, and takes part in nothing more. */
  stop(): void {
    if (this.isGone) return;
    this.isGone = true;
    this.group.stop();
  }
}
