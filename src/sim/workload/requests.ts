/** One request from a client to one machine. It ends exactly once for the client, which ignores late responses. */
import { unreachable } from "../../lib/assert.ts";
import type { Node, ReadOutcome, Rejection, WriteOutcome } from "../../store/groups/mod.ts";
import { areOutdated } from "../../wire/mod.ts";
import type { Host } from "../world/host.ts";
import type { ClusterView } from "./cluster_view.ts";

/** The outcome of a request, as its client sees it. */
export type RequestOutcome =
  | { readonly kind: "done" }
  | { readonly kind: "refused"; readonly leader: Host | null }
  | { readonly kind: "lost" };

/** The fields common to all requests. */
export interface ClientRequest {
  /** The number of its client. */
  readonly client: number;
  readonly host: Host;
  readonly name: () => string;
  readonly onEnd: (result: RequestOutcome) => void;
}

/** Handlers for the outcome of a write. They are called even after the client has given up. */
export interface ClientWrite extends ClientRequest {
  readonly request: { readonly commands: Uint8Array; readonly count: number };
  readonly onApplied: (outcome: WriteOutcome & { readonly kind: "applied" }) => void;
  /** This attempt did not take effect. */
  readonly onRejected: () => void;
}

export interface ClientRead extends ClientRequest {
  readonly request: Parameters<Node["read"]>[1];
  readonly onResponse: (outcome: ReadOutcome & { readonly kind: "answered" }) => void;
}

const notHosted: Rejection = { kind: "notApplied", reason: "noLeader", leader: null };
const done: RequestOutcome = { kind: "done" };
const lost: RequestOutcome = { kind: "lost" };

export function sendWrite(view: ClusterView, call: ClientWrite): void {
  const classify = (outcome: WriteOutcome): RequestOutcome => {
    switch (outcome.kind) {
      case "applied":
        if (areOutdated(outcome.results)) {
          call.onRejected(); // the rules changed first; a service port would authorize it again
          return { kind: "refused", leader: null };
        }
        call.onApplied(outcome);
        return done;
      case "notApplied":
        call.onRejected();
        return rejection(view, outcome);
      case "unknown":
        return lost;
      default:
        return unreachable(outcome);
    }
  };
  const wasSent = sendRequest(view, call, (node, end) => {
    const { group } = view;
    if (!node.hasReplica(group)) return end(() => classify(notHosted));
    node.write(group, { ...call.request, stamp: node.rules(group).stamp }, (outcome) => end(() => classify(outcome)));
  });
  if (!wasSent) call.onRejected();
}

export function sendRead(view: ClusterView, call: ClientRead): void {
  sendRequest(view, call, (node, end) => {
    const { group } = view;
    if (!node.hasReplica(group)) return end(() => rejection(view, notHosted));
    node.read(group, call.request, (outcome) => {
      end(() => {
        if (outcome.kind === "notApplied") return rejection(view, outcome);
        call.onResponse(outcome);
        return done;
      });
    });
  });
}

/**
 * Sends the request, which ends at the client's timeout at the latest. If the machine is down, ends the request and
 * returns false.
 */
function sendRequest(
  { timeline, trace, plan, group }: ClusterView,
  { client, host, name, onEnd }: ClientRequest,
  send: (node: Node, end: (classify: () => RequestOutcome) => void) => void,
): boolean {
  const note = (action: string): void => trace.note(client, () => `c${client} ${action} ${name()} at n${host.id}`);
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
    group,
  );
  if (!wasSent) end({ kind: "refused", leader: null });
  return wasSent;
}

function rejection(view: ClusterView, { leader }: Rejection): RequestOutcome {
  return { kind: "refused", leader: leader === null ? null : view.host(leader) };
}
