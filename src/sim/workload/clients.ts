/**
 * Clients that each have one request in flight. They contact any node, try another when rejected, and give up after a
 * timeout. Requests and responses are recorded in the history; the clients check nothing themselves.
 */
import type { Random } from "../../lib/random.ts";
import type { Consistency } from "../../store/groups/mod.ts";
import { fingerprintOf, type RequestId, requestIdText } from "../../wire/mod.ts";
import type { WriteRecord } from "../checks/history.ts";
import { between, happens, pick, streamOf, waitMs } from "../run/random_draws.ts";
import type { Host } from "../world/host.ts";
import { decodeOnceResponses } from "./responses.ts";
import { type Command, encodeCommands, encodeOnce } from "./commands.ts";
import { RequestGenerator } from "./request_generator.ts";
import type { Query } from "./operations.ts";
import { type RequestOutcome, Requester } from "./requests.ts";
import type { Cluster } from "../world/cluster.ts";
import type { WatchedGroup } from "../checks/watched_groups.ts";

/** How the requests of a run ended. */
export interface RequestCounters {
  applied: number;
  answered: number;
  refused: number;
  /** The response came after the client's timeout, or never. */
  unknown: number;
}

/** The most attempts for one request before the client moves on to the next. */
const attemptsMax = 4;

/** Starts the clients of a group. They run until `isOver`. */
export function startClients(
  cluster: Cluster,
  watched: WatchedGroup,
  isOver: () => boolean,
  count = cluster.plan.clients,
): RequestCounters {
  const counters: RequestCounters = { applied: 0, answered: 0, refused: 0, unknown: 0 };
  for (let number = 1; number <= count; number++) new Client(number, cluster, watched, { counters, isOver }).pause();
  return counters;
}

interface SharedClientState {
  readonly counters: RequestCounters;
  readonly isOver: () => boolean;
}

class Client {
  private readonly random: Random;
  /** The node to contact next, if a response named a leader. */
  private leader: Host | null = null;
  /** The node that this client is pinned to, if any. */
  private readonly pinnedHost: Host | null;
  private readonly requester: Requester;
  private readonly generator: RequestGenerator;
  /** The sequence number of its latest write with an id. */
  private lastSeq = 0;

  constructor(
    private readonly number: number,
    private readonly cluster: Cluster,
    private readonly watched: WatchedGroup,
    private readonly shared: SharedClientState,
  ) {
    const { group } = watched;
    this.requester = new Requester(cluster, watched, number);
    this.random = streamOf(cluster.plan.seed, group === 0 ? `client ${number}` : `client ${number} of group ${group}`);
    this.generator = new RequestGenerator(cluster.plan, this.random, number);
    this.pinnedHost = happens(this.random, 0.3) ? pick(this.random, cluster.hosts) : null;
  }

  /** Waits for a random time, then sends the next request. */
  pause(): void {
    this.cluster.timeline.after(waitMs(this.random, this.cluster.plan.pauseMs), () => {
      if (!this.shared.isOver()) this.sendNext();
    });
  }

  private sendNext(): void {
    const { random } = this;
    const { readWeight } = this.cluster.plan;
    if (this.cluster.isQuiet || happens(random, readWeight / (1 + readWeight))) {
      const consistency = happens(random, 0.2)
        ? "stale"
        : happens(random, this.cluster.plan.leaseShare)
          ? "lease"
          : "linearizable";
      this.tryRead(this.generator.query(), consistency, attemptsMax);
    } else {
      const batch = happens(random, 0.15) ? random.integer(2, 3) : 1;
      const { level } = this.cluster.groups.of(0);
      const draft = Array.from({ length: batch }, () => this.generator.command(level));
      if (happens(random, 0.25)) this.writeOnce(this.withFreshValues(draft));
      else this.tryWrite(() => this.withFreshValues(draft), attemptsMax);
    }
  }

  private withFreshValues(commands: readonly Command[]): readonly Command[] {
    const { history } = this.watched;
    return commands.map((command) => this.generator.withValues(command, () => history.newValueId()));
  }

  private tryWrite(draft: () => readonly Command[], attempts: number): void {
    const onEnd = (outcome: RequestOutcome): void =>
      this.after(outcome, attempts, (left) => this.tryWrite(draft, left));
    this.requester.write(draft(), { host: this.chooseHost(), onEnd }, (record) => this.learnFromWrite(record));
  }

  /** A write with an id. It is resent unchanged until a response arrives, and sometimes again after that (rule C1). */
  private writeOnce(commands: readonly Command[]): void {
    const { history } = this.watched;
    const encoded = encodeCommands(commands);
    const seq = ++this.lastSeq;
    // Every other request uses the encoding of feature level 4.
    const origin = seq % 2 === 0 ? { fingerprint: fingerprintOf(encoded), owner: this.number } : undefined;
    const id = { born: 0, session: `c${this.number}`, seq, origin };
    const request = { commands: encodeOnce(id, encoded), count: 1 };
    const record = history.beginWrite(commands);
    this.tryOnce({ request, record, id, mayHaveApplied: false }, attemptsMax);
  }

  private tryOnce(write: OnceWrite, attempts: number): void {
    const { history, reference } = this.watched;
    const { request, record, id } = write;
    this.requester.writeEncoded([requestIdText(id), ...record.commands], {
      host: this.chooseHost(),
      request,
      onApplied: (outcome) => {
        const responses = decodeOnceResponses(record.commands, outcome.results);
        const response = { index: reference.indexOfRequest(id), responses };
        if (record.responses !== null) return reference.checkWrite(record.commands, response);
        history.endWrite(record, response);
        this.learnFromWrite(record);
      },
      onRejected: () => {
        if (!write.mayHaveApplied) history.rejectWrite(record);
      },
      onEnd: (requestOutcome) => this.afterOnce(write, requestOutcome, attempts),
    });
  }

  private afterOnce(write: OnceWrite, requestOutcome: RequestOutcome, attempts: number): void {
    if (requestOutcome.kind === "refused") return this.after(requestOutcome, 1, () => undefined);
    if (requestOutcome.kind === "done" && !happens(this.random, 0.2)) return this.pause();
    if (requestOutcome.kind === "lost") this.shared.counters.unknown++;
    if (attempts <= 1 || this.shared.isOver()) return this.pause();
    this.leader = null;
    write.mayHaveApplied = true; // set now: a late rejection of an earlier attempt may precede the next send
    this.cluster.timeline.after(between(this.random, 0, this.cluster.plan.pauseMs), () => {
      if (!this.shared.isOver()) this.tryOnce(write, attempts - 1);
    });
  }

  private learnFromWrite({ commands, responses }: WriteRecord): void {
    this.shared.counters.applied += commands.length;
    commands.forEach((command, position) => this.generator.learnFromWrite(command, responses?.[position]));
  }

  private tryRead(query: Query, consistency: Consistency, attempts: number): void {
    const { history } = this.watched;
    const isLinearizable = consistency === "linearizable" || (consistency === "lease" && this.cluster.plan.leasesHold);
    const record = isLinearizable ? history.beginRead(query) : null;
    this.requester.read(query, consistency, {
      host: consistency === "lease" ? this.chooseLeader() : this.chooseHost(),
      onResponse: ({ found = [] }, index) => {
        if (record === null) return;
        history.endRead(record, index, found);
        this.shared.counters.answered++;
        this.generator.learnFromRead(history.keysOf(query), found);
      },
      onEnd: (requestOutcome) => this.after(requestOutcome, attempts, (left) => this.tryRead(query, consistency, left)),
    });
  }

  private after(requestOutcome: RequestOutcome, attempts: number, retry: (attemptsLeft: number) => void): void {
    const { counters, isOver } = this.shared;
    if (requestOutcome.kind === "lost") counters.unknown++;
    if (requestOutcome.kind === "refused") counters.refused++;
    this.leader =
      requestOutcome.kind === "refused" ? requestOutcome.leader : requestOutcome.kind === "done" ? this.leader : null;
    // A client that does not know the outcome of a request may retry it.
    const shouldRetry =
      requestOutcome.kind === "refused" || (requestOutcome.kind === "lost" && happens(this.random, 0.5));
    if (!shouldRetry || attempts <= 1) return this.pause();
    this.cluster.timeline.after(between(this.random, 0, this.cluster.plan.pauseMs), () => {
      if (!isOver()) retry(attempts - 1);
    });
  }

  private chooseHost(): Host {
    const { cluster, random, leader, pinnedHost } = this;
    if (pinnedHost !== null && cluster.hosts.includes(pinnedHost)) return pinnedHost;
    const claimedLeaders = cluster.leadersOf(this.watched.group);
    if (claimedLeaders.length > 1 && happens(random, 0.5)) return pick(random, claimedLeaders);
    if (leader !== null && happens(random, 0.9)) return leader;
    const known = cluster.leaderOf(this.watched.group);
    return known !== null && happens(random, 0.6) ? known : pick(random, cluster.hosts);
  }

  /** A node that considers itself leader. Prefers a deposed one, because that is where a lease can be wrong. */
  private chooseLeader(): Host {
    const { cluster, random } = this;
    const leader = cluster.leaderOf(this.watched.group);
    const deposed = cluster.leadersOf(this.watched.group).filter((host) => host !== leader);
    return deposed.length > 0 && happens(random, 0.8) ? pick(random, deposed) : this.chooseHost();
  }
}

/** A write with an id, which may be sent many times. */
interface OnceWrite {
  readonly request: { readonly commands: Uint8Array; readonly count: number };
  readonly record: WriteRecord;
  readonly id: RequestId;
  /** Whether it was sent before with an unknown outcome. */
  mayHaveApplied: boolean;
}
