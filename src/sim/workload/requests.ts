/** The requests of a client to single machines. Each ends exactly once for the client, which ignores late responses. */
import type { Node, ReadOutcome, Rejection, WriteOutcome, Consistency } from "../../store/groups/mod.ts";
import { areOutdated, floorLevel, noAuthor } from "../../wire/mod.ts";
import type { Host } from "../world/host.ts";
import { decodeResponses } from "./responses.ts";
import { encodeQuery, decodeRead, type ReadQuery, type ReadResponse } from "./queries.ts";
import type { WriteRecord } from "../checks/history.ts";
import type { Index, NodeId } from "../../raft/mod.ts";
import { encodeCommands, type Command } from "./commands.ts";
import { show } from "../checks/matches.ts";
import type { WatchedGroup } from "../checks/watched_groups.ts";
import type { Cluster } from "../world/cluster.ts";

/** The outcome of a request, as its client sees it. */
export type RequestOutcome =
  | { readonly kind: "done" }
  | { readonly kind: "refused"; readonly leader: Host | null }
  | { readonly kind: "lost" };

/** The fields common to all requests. */
interface ClientRequest {
  readonly host: Host;
  readonly onEnd: (result: RequestOutcome) => void;
}

/** Handlers for the outcome of a write. They are called even after the client has given up. */
interface ClientWrite extends ClientRequest {
  readonly request: { readonly commands: Uint8Array; readonly count: number };
  readonly onApplied: (outcome: WriteOutcome & { readonly kind: "applied" }, author: string) => void;
  /** This attempt did not take effect. */
  readonly onRejected: () => void;
}

interface ClientRead extends ClientRequest {
  /** `index` is that of the last entry that the response reflects. */
  readonly onResponse: (response: ReadResponse, index: Index) => void;
}

const notHosted: Rejection = { kind: "notApplied", reason: "noLeader", leader: null };
const done: RequestOutcome = { kind: "done" };
const lost: RequestOutcome = { kind: "lost" };

/** Every third client has no user. */
export function authorOfClient(client: number): string {
  return client % 3 === 0 ? noAuthor : `c${client}`;
}

export class Requester {
  /** `client` is the number of the client, which uses the group `watched`. */
  constructor(
    private readonly cluster: Cluster,
    private readonly watched: WatchedGroup,
    private readonly client: number,
  ) {}

  /** Sends commands without a request id, and records them and their results in the history. */
  write(commands: readonly Command[], call: ClientRequest, onApplied?: (record: WriteRecord) => void): void {
    const { history, reference } = this.watched;
    const record = history.beginWrite(commands);
    this.writeEncoded(commands, {
      ...call,
      request: { commands: encodeCommands(commands), count: commands.length },
      onApplied({ index, results }, author) {
        history.endWrite(record, { index, responses: decodeResponses(commands, results) });
        reference.checkAuthor(commands, author);
        onApplied?.(record);
      },
      onRejected: () => history.rejectWrite(record),
    });
  }

  /** The trace shows `subject`. */
  writeEncoded(subject: object, call: ClientWrite): void {
    const { group } = this.watched;
    let author = noAuthor;
    const classify = (outcome: WriteOutcome): RequestOutcome => {
      if (outcome.kind === "unknown") return lost;
      if (outcome.kind === "applied" && !areOutdated(outcome.results)) {
        call.onApplied(outcome, author);
        return done;
      }
      call.onRejected(); // if the rules changed first, a service port would authorize the write again
      return this.refusal(outcome.kind === "applied" ? null : outcome.leader);
    };
    const wasSent = this.send(subject, call, (node, end) => {
      if (!node.hasReplica(group)) return end(() => classify(notHosted));
      if (node.view(0).level >= floorLevel) author = authorOfClient(this.client);
      node.write(group, { ...call.request, stamp: node.rules(group).stamp, author }, (outcome) =>
        end(() => classify(outcome)),
      );
    });
    if (!wasSent) call.onRejected();
  }

  /** Compares the response with the reference. Even a stale read guarantees a result that was correct at some time. */
  read(query: ReadQuery, consistency: Consistency, call: ClientRead): void {
    const { group, reference } = this.watched;
    const classify = (outcome: ReadOutcome): RequestOutcome => {
      if (outcome.kind === "notApplied") return this.refusal(outcome.leader);
      const response = decodeRead(query, outcome.responses);
      reference.checkRead(query, outcome.appliedIndex, response);
      call.onResponse(response, outcome.appliedIndex);
      return done;
    };
    this.send({ ...query, consistency }, call, (node, end) => {
      if (!node.hasReplica(group)) return end(() => classify(notHosted));
      node.read(group, { queries: encodeQuery(query), count: 1, consistency }, (outcome) =>
        end(() => classify(outcome)),
      );
    });
  }

  /**
   * Sends the request, which ends at the client's timeout at the latest. If the machine is down, ends the request and
   * returns false.
   */
  private send(
    subject: object,
    { host, onEnd }: ClientRequest,
    send: (node: Node, end: (classify: () => RequestOutcome) => void) => void,
  ): boolean {
    const { client } = this;
    const { timeline, trace, plan } = this.cluster;
    const note = (action: string): void =>
      trace.note(client, () => `c${client} ${action} ${show(subject)} at n${host.id}`);
    let isPending = true;
    const end = (result: RequestOutcome): void => {
      note(isPending ? result.kind : `${result.kind} too late`);
      if (!isPending) return;
      isPending = false;
      timeout.cancel();
      onEnd(result);
    };
    note("asks");
    const timeout = timeline.after(plan.clientTimeoutMs, () => end(lost));
    const wasSent = host.request(
      (node, onResponse) => {
        send(node, (classify) => {
          onResponse();
          end(classify());
        });
      },
      () => end(lost),
      this.watched.group,
    );
    if (!wasSent) end(this.refusal(null));
    return wasSent;
  }

  private refusal(leader: NodeId | null): RequestOutcome {
    return { kind: "refused", leader: leader === null ? null : this.cluster.host(leader) };
  }
}
