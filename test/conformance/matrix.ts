/** The dimensions of the conformance suite, and a selection in which every possible pair of values occurs. */

const dimensions = {
  protocol: ["REST", "/rpc", "etcd gRPC", "etcd JSON"],
  transport: ["plain", "TLS"],
  identity: ["no users", "password", "token", "certificate"],
  space: ["default", "team"],
  entry: ["leader", "follower", "node without the space"],
} as const;

export type Setup = { readonly [Name in keyof typeof dimensions]: (typeof dimensions)[Name][number] };

/** Certificates need TLS, and every node hosts the space `default`. */
export const allSetups: readonly Setup[] = Object.entries(dimensions)
  .reduce<object[]>(
    (partial, [name, values]) => partial.flatMap((some) => values.map((value) => ({ ...some, [name]: value }))),
    [{}],
  )
  .map((setup) => setup as Setup)
  .filter(({ identity, transport }) => identity !== "certificate" || transport === "TLS")
  .filter(({ entry, space }) => entry !== "node without the space" || space !== "default");

/** Greedy: always takes the setup that covers the most pairs that are still missing. */
export function pairwiseSetups(): readonly Setup[] {
  const missing = new Set(allSetups.flatMap(pairsOf));
  const gain = (setup: Setup): number => pairsOf(setup).filter((pair) => missing.has(pair)).length;
  const chosen: Setup[] = [];
  while (missing.size > 0) {
    const best = allSetups.reduce((a, b) => (gain(b) > gain(a) ? b : a));
    for (const pair of pairsOf(best)) missing.delete(pair);
    chosen.push(best);
  }
  return chosen;
}

function pairsOf(setup: Setup): string[] {
  const values = Object.values(setup);
  return values.flatMap((first, at) => values.slice(at + 1).map((second) => `${first}, ${second}`));
}
