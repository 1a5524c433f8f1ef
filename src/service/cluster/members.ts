/** Changes the members of the cluster. */
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import { sleep } from "../../lib/sleep.ts";
import type { MembershipOutcome, MembershipRequest } from "../../node/mod.ts";
import type { Membership, Server } from "../../raft/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { groupZero } from "../group.ts";
import { nodeTimeoutMs } from "../limits.ts";
import { operation } from "../operation.ts";
import { membershipError } from "./membership_errors.ts";
import { awaitSpacesAfter, awaitSpacesBefore } from "./spaces_in_way.ts";

export interface MemberChange {
  readonly request: MembershipRequest;
  /** Whether to report the result without changing anything. */
  readonly plan: boolean;
}

type MemberSets = Pick<Membership, "voters" | "learners">;

export interface MemberChangeResult {
  readonly changed: boolean;
  readonly before: MemberSets;
  readonly after: MemberSets;
}

/** The form of a member's address: `host:port`. */
export const addressPattern = /^(\[[0-9A-Fa-f:.]{1,253}\]|[^:[\]\s,;]{1,253}):[0-9]{1,5}$/;

const action = "change the members";

/** Resolves once the new configuration is committed. */
export const changeMembers = operation<MemberChange, MemberChangeResult>({
  action,
  need: "root",
  audit: ({ request, plan }) => (plan ? null : { event: "members", change: request }),
  forward: ({ request, plan }) => ({ path: "/v1/members", body: { [request.kind]: operandOf(request), plan } }),
  async run(call, wanted) {
    if (wanted.request.kind === "add") checkServer(wanted.request.server);
    await awaitSpacesBefore(call, wanted.request);
    const outcome = await changeWithRetries(call, wanted);
    if (outcome.kind !== "changed" && outcome.kind !== "planned") throw membershipError(outcome, call.context.node);
    const { before, after } = outcome;
    const gone = before.voters.filter((id) => ![...after.voters, ...after.learners].includes(id));
    if (outcome.kind === "changed") await awaitSpacesAfter(call, gone);
    return { changed: outcome.kind === "changed", before: setsOf(before), after: setsOf(after) };
  },
});

function operandOf(request: MembershipRequest): unknown {
  if ("server" in request) return request.server;
  return "voters" in request ? request.voters : request.id;
}

/** Every replica parses these addresses when it appends the entry, so a bad address must not reach the log. */
function checkServer({ id, replicate, service }: Server): void {
  if (id > 0xffff_ffff) throw invalidRequest(action, "no node id is left");
  for (const address of [replicate, service]) {
    const port = Number(address.slice(address.lastIndexOf(":") + 1));
    if (!addressPattern.test(address) || port < 1 || port > 65_535)
      throw invalidRequest(
        action,
        `${JSON.stringify(address.slice(0, 100))} is not host:port with a port from 1 to 65535`,
      );
  }
}

function setsOf({ voters, learners }: Membership): MemberSets {
  return { voters, learners };
}

/** How long a node that is needed and does not answer is waited for, and how often it is looked. Milliseconds. */
const silenceMs = 1000;

const lookMs = 100;

/** A node that is busy for a moment does not answer, like one that is gone: the difference shows soon. */
async function changeWithRetries(call: Call, wanted: MemberChange): Promise<MembershipOutcome> {
  const leftMs = remainingMs(call) - Math.min(silenceMs, remainingMs(call) / 2);
  for (;;) {
    const outcome = await change(call, wanted);
    const isSilence = outcome.kind === "refused" && outcome.reason === "quorumLost";
    if (!isSilence || remainingMs(call) < leftMs) return outcome;
    await sleep(lookMs);
  }
}

function change(call: Call, { request, plan }: MemberChange): Promise<MembershipOutcome> {
  const { clock, node } = call.context;
  const timeoutMs = remainingMs(call);
  return new Promise((resolve, reject) => {
    const cancel = clock.at(clock.now() + nodeTimeoutMs(timeoutMs), () => {
      reject(
        new ProaError(
          "OUTCOME_UNKNOWN",
          `Cannot confirm the change of members: it was not done within ${timeoutMs} ms`,
          {
            hint: "it goes on: see proa cluster members",
          },
        ),
      );
    });
    node.changeMembership(groupZero, request, { plan }, (outcome) => {
      cancel();
      resolve(outcome);
    });
  });
}
