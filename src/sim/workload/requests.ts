/** One request from a client to one machine. It ends exactly once for the client, which ignores late responses. */
import { unreachable } from "../../lib/assert.ts";
import type { Node, ReadOutcome, Refusal, WriteOutcome } from "../../store/groups/mod.ts";
import { areOutdated } from "../../wire/mod.ts";
import type { Host } from "../world/host.ts";
import type { Site } from "./site.ts";

/** The outcome of a request, as its client sees it. */
export type Ending =
  | { readonly kind: "done" }
  | { readonly kind: "refused"; readonly leader: Host | null }
  | { readonly kind: "lost" };

/** The fields common to all requests. */
export interface Question {
  /** The number of its client. */
  readonly client: number;
  readonly host: Host;
  readonly name: () => string;
  readonly onEnd: (ending: Ending) => void;
}

/** Handlers for the outcome of a write. They are called even after the client has given up. */
export interface WriteQuestion extends Question {
  readonly request: { readonly commands: Uint8Array; readonly count: number };
  readonly onApplied: (outcome: WriteOutcome & { readonly kind: "applied" }) => void;
  /** This attempt did not take effect. */
  readonly onRefused: () => void;
}

export interface ReadQuestion extends Question {
  readonly request: Parameters<Node["read"]>[1];
  readonly onAnswered: (outcome: ReadOutcome & { readonly kind: "answered" }) => void;
}

const notHosted: Refusal = { kind: "notApplied", reason: "noLeader", leader: null };
const done: Ending = { kind: "done" };
const lost: Ending = { kind: "lost" };

export function askToWrite(site: Site, question: WriteQuestion): void {
  const judge = (outcome: WriteOutcome): Ending => {
    switch (outcome.kind) {
      case "applied":
        if (areOutdated(outcome.results)) {
          question.onRefused(); // the rules changed first; a service port would authorize it again
          return { kind: "refused", leader: null };
        }
        question.onApplied(outcome);
        return done;
      case "notApplied":
        question.onRefused();
        return refusal(site, outcome);
      case "unknown":
        return lost;
      default:
        return unreachable(outcome);
    }
  };
  const wasSent = ask(site, question, (node, end) => {
    const { group } = site;
    if (!node.hasReplica(group)) return end(() => judge(notHosted));
    node.write(group, { ...question.request, stamp: node.rules(group).stamp }, (outcome) => end(() => judge(outcome)));
  });
  if (!wasSent) question.onRefused();
}

export function askToRead(site: Site, question: ReadQuestion): void {
  ask(site, question, (node, end) => {
    const { group } = site;
    if (!node.hasReplica(group)) return end(() => refusal(site, notHosted));
    node.read(group, question.request, (outcome) => {
      end(() => {
        if (outcome.kind === "notApplied") return refusal(site, outcome);
        question.onAnswered(outcome);
        return done;
      });
    });
  });
}

/**
 * Sends the request, which ends at the client's timeout at the latest. If the machine is down, ends the request and
 * returns false.
 */
function ask(
  { timeline, trace, plan, group }: Site,
  { client, host, name, onEnd }: Question,
  send: (node: Node, end: (judge: () => Ending) => void) => void,
): boolean {
  const note = (what: string): void => trace.note(client, () => `c${client} ${what} ${name()} at n${host.id}`);
  let waits = true;
  const end = (ending: Ending): void => {
    note(waits ? ending.kind : `${ending.kind} too late`);
    if (!waits) return;
    waits = false;
    patience.callOff();
    onEnd(ending);
  };
  note("asks");
  const patience = timeline.after(plan.patienceMs, () => end(lost));
  const wasSent = host.request(
    (node, answered) => {
      send(node, (judge) => {
        answered();
        end(judge());
      });
    },
    () => end(lost),
    group,
  );
  if (!wasSent) end({ kind: "refused", leader: null });
  return wasSent;
}

function refusal(site: Site, { leader }: Refusal): Ending {
  return { kind: "refused", leader: leader === null ? null : site.host(leader) };
}
