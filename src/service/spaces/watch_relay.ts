/** Passes what waits for changes of a space to a node that hosts it. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import type { NodeService } from "../../node/mod.ts";
import { type ChangesQuery, type RpcRequest, writeChanges } from "../../wire/mod.ts";
import type { Caller } from "../access/caller.ts";
import type { Gateway, ServiceOutcome } from "../routing/gateway.ts";

type Poll = Omit<RpcRequest, "body" | "proof"> & { readonly query: ChangesQuery; readonly caller: Caller };

/** Why a node serves no watches of the space, and another may. */
const isElsewhere: ReadonlySet<string> = new Set(["NO_LEADER", "STOPPING", "REMOVED", "OVERLOADED"]);

/** Asks one member after another until one answers; a client whose time is up asks again. */
export function pollHost(
  { node, gateway }: { readonly node: NodeService; readonly gateway: Gateway },
  { query, caller, group, hops, timeoutMs }: Poll,
  done: (outcome: ServiceOutcome) => void,
): void {
  const writer = new ByteWriter();
  writeChanges(writer, query);
  const body = writer.take();
  const hosts = hops === 0 ? [...node.whereIs(group)] : []; // the node before this one knows others
  const next = (why: string): void => {
    const host = hosts.shift();
    if (host === undefined) {
      const error = new ProaError("NO_LEADER", `Cannot watch: ${why}`, { hint: "proa space show" });
      return done({ kind: "failed", error });
    }
    const request = { kind: "watch", consistency: "stale", group, hops, timeoutMs, count: 1, body, caller } as const;
    gateway.pass(host, request, (outcome) => {
      if (outcome.kind === "done") done({ ...outcome.response, kind: "done" });
      else if (outcome.kind === "refused" && !isElsewhere.has(outcome.error.code))
        done({ kind: "failed", error: outcome.error });
      else next(`node ${host} says: ${outcome.kind === "refused" ? outcome.error.message : outcome.reason}`);
    });
  };
  next("no node is known that has the space");
}
