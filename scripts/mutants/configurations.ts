/** Bugs in the recorded types, in the kept deployments, and in the readers of a typed document. */
import { type Edit, type Mutant, mutant, wholeMutant } from "./mutant.ts";

const types = "src/store/key_types.ts";
const past = "src/store/past/past.ts";
const journal = "src/store/past/journal.ts";
const guard = "src/service/type_guard.ts";
const follower = "src/client/watch/typed_keys.ts";
const documents = "src/service/keys/documents.ts";

/** The episode has the most deployments. */
function stored(name: string, edit: Edit): Mutant {
  return { ...mutant(name, edit), faults: ["deployments"] };
}

/** With a mild fault, the clients make the most calls. */
function calm(name: string, edit: Edit): Mutant {
  return { ...wholeMutant(name, edit), faults: ["drift"] };
}

export const configurationMutants: readonly Mutant[] = [
  stored("types: the delete of a range leaves them", {
    file: "src/store/range_delete.ts",
    find: "deleted > 0 && !isSingleKey(range)",
    replace: "false",
  }),
  stored("types: a branch without a change records them", {
    file: "src/store/txn.ts",
    find: "if (this.changed === 0) return;",
    replace: "",
  }),
  stored("types: a compaction ignores the kept deployments", {
    file: "src/store/key_space.ts",
    find: "oldestOf: this.past.oldestRevisionOf",
    replace: "oldestOf: () => target",
  }),
  stored("types: a page stays valid after a change", {
    file: types,
    find: "Math.min(page.validUntil, version.revision - 1)",
    replace: "Math.min(page.validUntil, version.revision)",
  }),
  stored("past: a put by hand is not recorded", {
    file: "src/store/commands.ts",
    find: "keys.past.recordNow();",
    replace: "void 0;",
  }),
  stored("past: the delete of a range is not recorded", {
    file: "src/store/commands.ts",
    find: "if (result.changed > 0) yield* keys.past.record(budget);",
    replace: "",
  }),
  stored("past: a lower setting evicts nothing", {
    file: "src/store/commands.ts",
    find: "yield* keys.past.limit(state.settings.history_deployments, budget);",
    replace: "",
  }),
  stored("past: the state before the oldest deployment is dropped", {
    file: journal,
    find: "(reached.at(-count)?.revision ?? 0) - 1",
    replace: "(reached.at(-count)?.revision ?? 0)",
  }),
  stored("past: a merged edit hides the state before a deployment", {
    file: journal,
    find: "(deployment?.revision ?? Infinity) - 1)",
    replace: "deployment?.revision ?? Infinity)",
  }),
  stored("past: a rollback counts as a deployment", {
    file: past,
    find: "if (restores === 0) journal.addDeployment(origin);",
    replace: "if (true) journal.addDeployment(origin);",
  }),
  stored("past: a prefix ignores the needs of the prefix around it", {
    file: past,
    find: "journal !== null; journal = journal.parent) {\n      if (this.isSpared",
    replace: "journal !== null; journal = null) {\n      if (this.isSpared",
  }),
  stored("past: an eviction frees no version", {
    file: past,
    find: "journal.raiseFloor(floor);\n    yield* this.sweep(journal.range, budget);",
    replace: "journal.raiseFloor(floor);",
  }),
  stored("past: keys with a lease are kept", {
    file: past,
    find: "!versions.isTombstone(row) && versions.rows.lease(row) === 0",
    replace: "!versions.isTombstone(row)",
  }),
  stored("past: a range beyond the prefix is served", {
    file: past,
    find: ".filter((journal) => journal.contains(range))",
    replace: "",
  }),
  {
    ...mutant("past: a partly applied entry shows what it drops", {
      file: "src/store/prior_store.ts",
      find: "keys.past.generation === summary.pastGeneration",
      replace: "true",
    }),
    scenario: {
      file: "test/store/past_test.ts",
      title: "a partly applied entry does not show what a setting in it drops",
    },
  },
  stored("past: an erasure drops nothing", {
    file: "src/store/key_space.ts",
    find: "yield* this.past.erase(Math.min(revision, this.history.compactedRevision), budget);",
    replace: "",
  }),
  stored("past: a message loses its byte order mark", {
    file: "src/wire/common_fields.ts",
    find: "ignoreBOM: true",
    replace: "ignoreBOM: false",
  }),
  // Only a run without harmful faults requires a put to succeed.
  {
    ...wholeMutant("type guard: it refuses the puts of etcd", {
      file: guard,
      find: "request.isFromEtcd === true || ",
      replace: "",
    }),
    faults: ["backup-target"],
  },
  calm("type guard: it ignores transactions", {
    file: guard,
    find: "findInBranch(txn.then, index, find) ?? ",
    replace: "",
  }),
  calm("type guard: it accepts a lease on a recorded key", {
    file: guard,
    find: "put.lease > 0 || put.ttlMs > 0",
    replace: "false",
  }),
  calm("type guard: it ignores an apply in flight", {
    file: guard,
    find: "if (retyping !== null) this.inFlight.add(retyping);",
    replace: "",
  }),
  calm("document: a follower keeps its first types", {
    file: follower,
    find: "knownUntil === null || revision > knownUntil",
    replace: "knownUntil === null",
  }),
  calm("document: a follower ignores a change of only types", {
    file: follower,
    find: "(types !== null && !haveSameTypes(types, this.types))",
    replace: "false",
  }),
  {
    ...wholeMutant("document: a follower keeps an erased type", {
      file: follower,
      find: "if (copy.regainsTypedKey(writes)) knownUntil = null;",
      replace: "",
    }),
    scenario: { file: "test/client/recorded_types_test.ts", title: "a follower forgets the type of a deleted key" },
  },
  calm("document: a node serves the document that it knows", {
    file: documents,
    find: "isUsable && state.revision >= newest",
    replace: "isUsable",
  }),
  calm("document: a compaction confirms the known document", {
    file: documents,
    find: "if (summary === null || summary.count > 0) return null;",
    replace: "if (summary === null) return revision + 1;\n    if (summary.count > 0) return null;",
  }),
  calm("document: an old revision has the current types", {
    file: "src/service/keys/render_document.ts",
    find: "revision: this.revision, since: null",
    replace: "revision: null, since: null",
  }),
  {
    ...wholeMutant("types: an apply relies on the record of a missing key", {
      file: "src/client/apply/records.ts",
      find: " && !mayBeErased",
      replace: "",
    }),
    scenario: { file: "test/client/recorded_types_test.ts", title: "although an erasure follows its plan" },
  },
  calm("rollback: it restores no nulls", {
    file: "src/client/apply/rollback.ts",
    find: "return { prefix, puts, nulls };",
    replace: "return { prefix, puts };",
  }),
];
