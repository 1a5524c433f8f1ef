/** The entry points of the package, each of which has one page in the library's reference. */

export interface EntryPoint {
  readonly name: string;
  readonly source: string;
  readonly page: string;
  /** The row of the entry page. */
  readonly purpose: string;
  /** The opening of the page, in Markdown. */
  readonly introduction: string;
  /** The symbols that most readers look for. They come first in their groups, and the others are sorted by name. */
  readonly first: readonly string[];
}

/** A symbol that several entry points export is documented with the first of them. */
export const entryPoints: readonly EntryPoint[] = [
  {
    name: "proa/client",
    source: "src/connect.ts",
    page: "client",
    purpose: "Read, write and watch keys, take locks, and administer a cluster",
    introduction: "The client, without any server code. [The library guide](../../guides/library.md) has examples.",
    first: ["Client", "ClientLeases", "View", "ObjectView", "Lock", "Election"],
  },
  {
    name: "proa",
    source: "src/mod.ts",
    page: "node",
    purpose: "Run a node inside your program. Also exports all of `proa/client`",
    introduction: "Runs a node inside your program. This entry point also exports all of [`proa/client`](client.md).",
    first: ["startNode", "NodeOptions", "NodeHandle"],
  },
  {
    name: "proa/raft",
    source: "src/raft_library.ts",
    page: "raft",
    purpose: "Replicate your own state machine",
    introduction: "Replicates your own state machine. [The guide](../../guides/state_machines.md) has examples.",
    first: ["startReplica", "ReplicaOptions", "Replica", "StateMachine"],
  },
  {
    name: "proa/raft/testing",
    source: "src/raft_testing.ts",
    page: "raft_testing",
    purpose: "Test your state machine in the deterministic simulator",
    introduction: "Runs a state machine of [`proa/raft`](raft.md) in the deterministic simulator.",
    first: ["SimulateOptions"],
  },
];

/** Types that are inferred from schemas. Their pages show the comment and no definition. */
export const inferredTypes: ReadonlySet<string> = new Set(["ApiJson", "NodeReport", "ReplicaStatus", "Schema"]);

export function entryPointNamed(name: string): EntryPoint {
  const entry = entryPoints.find((each) => each.name === name);
  if (entry === undefined) throw new Error(`${name} is not an entry point`);
  return entry;
}
