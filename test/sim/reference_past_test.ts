/** The store and the simulator's model agree on the past of deployed prefixes, in many more orders than whole seeds reach. */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../src/lib/bytes/byte_writer.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { simulation } from "../../src/lib/simulation.ts";
import { checkLeftovers } from "../../src/sim/checks/kept_pasts.ts";
import { expectedResponse, expectedTypes } from "../../src/sim/model/reference_history.ts";
import { ReferenceStore } from "../../src/sim/model/reference_store.ts";
import { happens, pick, sample } from "../../src/sim/run/random_draws.ts";
import { encodeCommands } from "../../src/sim/workload/commands.ts";
import { noLease, spanOfPrefix } from "../../src/sim/workload/operations.ts";
import { decodeRead, encodeQuery, readStore } from "../../src/sim/workload/queries.ts";
import { deployedPrefixes, drawRecords, nestedKeys } from "../../src/sim/workload/records.ts";
import { namedValue } from "../../src/sim/workload/versions.ts";
import { Store } from "../../src/store/mod.ts";
import { payloadVersion } from "../../src/wire/mod.ts";
import { apply, bytes, compact, nextEntry, reopened } from "../store/driver.ts";

function drawCommand(random, revision) {
  const change = (key) =>
    happens(random, 0.35)
      ? { kind: "delete", key, ifRevision: null }
      : { kind: "put", key, ...namedValue(bytes(`${1000 + revision}`)), ifRevision: null, ...noLease };
  if (happens(random, 0.08))
    return {
      kind: "erase",
      revision:
        revision -
        pick(
          random,
          [0, 0, 1, 5, 20].filter((one) => one < revision),
        ),
    };
  if (happens(random, 0.05)) return { kind: "set", settings: { history_deployments: random.integer(1, 4) } };
  if (happens(random, 0.35)) return change(pick(random, nestedKeys));
  const then = sample(random, nestedKeys, random.integer(1, 3)).map(change);
  const annotation = { isDeployment: happens(random, 0.8), message: "why" };
  return {
    kind: "txn",
    conditions: [],
    then,
    else: [],
    records: {
      then: drawRecords(random, nestedKeys, [revision, Math.max(1, revision - 1), Math.max(1, revision - 2)]),
      else: {},
    },
    annotation,
  };
}

function compare(store, model, random) {
  const span = spanOfPrefix(pick(random, deployedPrefixes));
  const revision = random.integer(Math.max(1, model.revision - 30), model.revision);
  const queries = [
    { kind: "deployments", ...span },
    { kind: "range", ...span, revision },
    { kind: "types", ...span, revision, since: null },
    ...nestedKeys.map((key) => ({ kind: "lastWrite", key, revision: pick(random, [null, revision]) })),
  ];
  for (const query of queries) {
    const actual = decodeRead(query, readStore(store, encodeQuery(query)));
    const expected =
      query.kind === "types" ? expectedTypes(model, query, actual.types) : expectedResponse(query, model);
    expect({ query, actual }).toMatchObject({ query, actual: expected });
  }
}

test("evictions, merges and erasures keep the same revisions and deletes as the reference", () => {
  const { keptEditsMax } = simulation;
  try {
    for (let seed = 1; seed <= 30; seed++) {
      const random = seededRandom(seed);
      const model = new ReferenceStore();
      let store = new Store();
      simulation.keptEditsMax = pick(random, [1, 3, 1000]);
      for (let step = 0; step < 80; step++) {
        const command = drawCommand(random, model.revision);
        store.apply(nextEntry(store, Uint8Array.of(payloadVersion, ...encodeCommands([command]))), new ByteWriter());
        model.execute(command);
        if (happens(random, 0.4)) {
          apply(store, compact(model.revision));
          model.compactedRevision = model.revision;
        }
        if (step % 8 === 7) {
          store = reopened(store, 4096);
          checkLeftovers(store, model);
        }
        compare(store, model, random);
      }
    }
  } finally {
    simulation.keptEditsMax = keptEditsMax;
  }
}, 120_000);
