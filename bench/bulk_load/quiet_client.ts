/**
 * The process of the quiet client, which sends a few small requests per second over each protocol through each node.
 * It takes its {@link QuietPlan} as its argument, prints one {@link QuietSample} per line, and exits when stdin closes.
 */
import process from "node:process";
import { call, methods, stream } from "./etcd_calls.ts";
import { bytesOf, type Identity, Link, type Ports, within } from "./link.ts";
import { messageOf } from "./retry.ts";

export type Protocol = "rest" | "rpc" | "grpc";
export type Operation = "put" | "get" | "renew";

export interface QuietPlan {
  readonly members: readonly Ports[];
  readonly protocols: readonly Protocol[];
  readonly identity: Identity | null;
  readonly keyToGet: string;
  readonly lease: number;
}

export interface QuietSample {
  readonly protocol: Protocol;
  readonly operation: Operation;
  /** The node that was asked, from 1. */
  readonly node: number;
  readonly ms: number;
  readonly error: string | null;
}

/** The default timeout of proa's clients. */
const timeoutMs = 5000;
/** The interval of each operation, protocol and node. */
const intervalMs = 1000;
const value = Buffer.from("a small value");
const plan = JSON.parse(process.argv[2] ?? "") as QuietPlan;

const requests: Record<Protocol, Record<Operation, (link: Link, key: string) => Promise<unknown>>> = {
  rest: {
    put: async (link, key) => bytesOf(await link.request("PUT", `/v1/kv/${key}`, value)),
    get: async (link) => bytesOf(await link.request("GET", `/v1/kv/${plan.keyToGet}`)),
    renew: async (link) => bytesOf(await link.request("POST", `/v1/leases/${plan.lease}/keep-alive`)),
  },
  rpc: {
    put: (link, key) => link.library.put(key, value),
    get: (link) => link.library.get(plan.keyToGet),
    renew: (link) => link.library.lease.renew(plan.lease),
  },
  grpc: {
    put: (link, key) => call(link, methods.put, { key: Buffer.from(key), value }),
    get: (link) => call(link, methods.range, { key: Buffer.from(plan.keyToGet) }),
    async renew(link) {
      for await (const { TTL } of stream(link, methods.renew, { ID: plan.lease })) if (TTL > 0) return;
      throw new Error("the lease was not renewed");
    },
  },
};

/** Sends on schedule without waiting for responses, so that a pause of the node counts for every request in it. */
function startLane(protocol: Protocol, ports: Ports): void {
  const connect = (): Link => new Link({ ports, identity: plan.identity, space: "default", timeoutMs });
  const operations = ["put", "get", "renew"] as const;
  const node = plan.members.indexOf(ports) + 1;
  let current = connect();
  let turn = 0;
  const send = async (): Promise<void> => {
    const link = current;
    const operation = operations[turn++ % operations.length] as Operation;
    const startedAt = performance.now();
    const request = requests[protocol][operation](link, `quiet/${protocol}/${ports.service}`);
    const error = await within(timeoutMs + 500, request).then(() => null, messageOf);
    console.log(
      JSON.stringify({ protocol, operation, node, ms: performance.now() - startedAt, error } satisfies QuietSample),
    );
    if (error === null || link !== current) return;
    current = connect();
    setTimeout(() => link.close(), 2 * timeoutMs); // its other requests may still succeed
  };
  setTimeout(() => setInterval(send, intervalMs / operations.length), Math.random() * intervalMs);
}

for (const protocol of plan.protocols) for (const ports of plan.members) startLane(protocol, ports);
process.stdin.on("close", () => process.exit()).resume();
