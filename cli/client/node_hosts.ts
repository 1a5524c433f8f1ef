/** Adds the hosts of nodes to what a command tells a person. JSON keeps the ids alone. */
import type { Context } from "../context.ts";
import type { Output } from "../output/output.ts";
import { clientOf, clusterChoiceOf } from "./client.ts";
import { nullIfFailed, type ProaError } from "../../src/lib/errors.ts";
import {
  hostsOf,
  type MemberAddresses,
  mentionedNodes,
  type NodeHosts,
  noHosts,
  withHostNames,
} from "../../src/lib/node_hosts.ts";

/** A node responds with its status without waiting for other nodes. Milliseconds. */
const statusTimeoutMs = 1000;

/** By the output, which is the one part of a context that all its copies share. */
const remembered = new WeakMap<Output, NodeHosts>();

/** Returns the hosts that the command has learned so far. It keeps those of members that have left since. */
export function rememberHosts(
  statuses: readonly { readonly servers: readonly MemberAddresses[] }[],
  { output }: Pick<Context, "output">,
): NodeHosts {
  if (output.mode !== "table") return noHosts;
  const learned = hostsOf(statuses.flatMap(({ servers }) => servers));
  const hosts = new Map([...(remembered.get(output) ?? []), ...learned]);
  if (statuses.length > 0) remembered.set(output, hosts);
  return hosts;
}

/** `text` with hosts, if the command knows them or can get them quickly. */
export async function withHostsOf(text: string, context: Context): Promise<string> {
  return mentionedNodes(text).length === 0 ? text : withHostNames(text, await lookUpHosts(context));
}

/** `text` with the hosts that the command has learned so far. */
export function withKnownHosts(text: string, context: Pick<Context, "output">): string {
  return withHostNames(text, rememberHosts([], context));
}

/** `error` with hosts in its message and in the prose of its hint. */
export async function withNamedHosts(error: ProaError, context: Context): Promise<ProaError> {
  // After a denial, a further request would only be denied and audited too.
  if (error.code === "UNAUTHORIZED" && !remembered.has(context.output)) return error;
  const message = await withHostsOf(error.message, context);
  const hint = [];
  for (const part of error.hintParts) hint.push(typeof part === "string" ? await withHostsOf(part, context) : part);
  const isUnchanged = message === error.message && hint.every((part, at) => part === error.hintParts[at]);
  return isUnchanged ? error : error.with({ message, ...(hint.length > 0 && { hint }) });
}

/** Asks at most once, and only a cluster that has responded to this command: the ids of any other mean other hosts. */
export async function lookUpHosts(context: Context): Promise<NodeHosts> {
  const known = remembered.get(context.output);
  if (known !== undefined) return known;
  if (context.output.mode !== "table" || clusterChoiceOf(context).identity === null) return noHosts;
  const inCluster = { ...context, globals: { ...context.globals, space: null } };
  const client = clientOf(inCluster, { deadline: performance.now() + statusTimeoutMs });
  const status = await client.call("GET /api/status", {}, "get the status").catch(nullIfFailed);
  return rememberHosts([status ?? { servers: [] }], context);
}
