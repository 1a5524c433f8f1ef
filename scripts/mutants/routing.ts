/** Bugs in the forwarding of requests, and in the wiring of a node. */
import type { Mutant, Scenario } from "./mutant.ts";

const router = "src/service/routing/router.ts";
const assembly = "src/server/assemble_node.ts";
const lostWrite = 'if (pending.request.kind === "write")\n';

function mutant(name: string, file: string, find: string, replace: string): Mutant {
  return { name: `routing: ${name}`, edits: [{ file, find, replace }], isWhole: true };
}

function resendsIf(name: string, condition: string): Mutant {
  return mutant(name, router, lostWrite, `if (pending.request.kind === "write" && !(${condition}))\n`);
}

function inTest({ name, edits }: Mutant, scenario: Scenario): Mutant {
  return { name, edits, scenario };
}

const anyBreak = { file: "test/service/broken_connections_test.ts", title: "whichever message of its path is lost" };
const fullStop = { file: "test/server/assemble_node_test.ts", title: "a stopped node leaves no timer behind" };

export const routingMutants: readonly Mutant[] = [
  resendsIf("a node outside a space sends a lost write to the next host", "pending.hostsTried > 0"),
  resendsIf("a write that a later host has lost is sent again", "pending.hostsTried > 1"),
  resendsIf("a write that is lost on its second hop is sent again", "pending.request.hops > 0"),
  resendsIf("a follower in default sends a lost write again", "pending.request.group === groupZero"),
  resendsIf("a lost write is sent again if it was held before", "pending.heldReason !== noLeader"),
  mutant(
    "an unknown outcome from a host is retried",
    router,
    'response.status === "notApplied" ? retryReason(error) : null',
    'response.status === "notApplied" ? retryReason(error) : "noLeader"',
  ),
  mutant(
    "a request that waited for its connection counts as not sent",
    "src/client/rpc/connection.ts",
    "call.unsent = null",
    "",
  ),
  mutant("a request is counted again for each attempt", router, "pending.counted ||=", "pending.counted ="),
  mutant("a stop does not drain", assembly, "running.defer(() => drain(node, service, etcd))", ""),
  mutant(
    "a stop does not wait for forwarded writes",
    router,
    "if (this.pendingCount === 0) resolve();",
    "if (this.pendingCount === this.counted.count) resolve();",
  ),
  mutant(
    "a lease is checked while another user attaches a key",
    "src/service/access/lease_guard.ts",
    "(users.size > 1 || !users.has(user))",
    "users.size > 1",
  ),
  inTest(
    mutant(
      "an HTTP request with an unknown outcome goes to the next host",
      "src/service/routing/forward_request.ts",
      'if (failure.applied === "unknown") return',
      'if (failure.applied === "unknown" && role === "leader") return',
    ),
    anyBreak,
  ),
  inTest(
    mutant(
      "a lost POST is reported as not applied",
      "src/service/routing/peer_http.ts",
      'method === "HEAD"',
      'method === "POST"',
    ),
    anyBreak,
  ),
  inTest(
    mutant("the health monitor outlives its node", assembly, "running.defer(() => monitor.stop());", ""),
    fullStop,
  ),
  inTest(mutant("the etcd port outlives its node", assembly, "running.defer(() => etcd?.stop());", ""), fullStop),
  inTest(
    mutant("the timer of watches outlives its node", "src/service/watch/watches.ts", "this.deadlines.clear();", ""),
    fullStop,
  ),
];
