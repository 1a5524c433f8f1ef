/** Bugs in the comparisons that make an apply atomic, in its check of hotfixes, and in its undo. */
import { type Mutant, wholeMutant } from "./mutant.ts";

const file = "src/client/apply/transaction.ts";
const apply = "src/client/apply/apply.ts";
const hotfixes = "src/client/last_write.ts";
const undo = "src/client/apply/undo.ts";

export const applyMutants: readonly Mutant[] = [
  wholeMutant("apply: an unchanged key is not compared", {
    file,
    find: "if (isComplete) add(comparisonOf(planned));",
    replace: "",
  }),
  wholeMutant("apply: a key that was added since the plan is not noticed", {
    file,
    find: "operand: revision + 1 }",
    replace: "operand: revision + 100 }",
  }),
  wholeMutant("apply: a delete does not outdate a plan", {
    file: "src/client/apply/conflicts.ts",
    find: "conflicts.push({ key, kind, ...origin });",
    replace: 'if (kind === "put") conflicts.push({ key, kind, ...origin });',
  }),
  wholeMutant("apply: only a guarded apply marks its revision", {
    file: apply,
    find: "[asDeployment]: prepared.isMarked",
    replace: "[asDeployment]: request.failOnHotfix === true",
  }),
  wholeMutant("apply: the guard permits one hotfix", {
    file: "src/client/apply/refusals.ts",
    find: "hotfixes.length === 0",
    replace: "hotfixes.length <= 1",
  }),
  wholeMutant("apply: it adopts nothing", {
    file: apply,
    find: "sparesHotfixes ? [] : undeployed;",
    replace: "undeployed.slice(0, 0);",
  }),
  wholeMutant("apply: a plain apply overwrites hotfixes", {
    file: apply,
    find: "failOnHotfix = request.ifRevision === null",
    replace: "failOnHotfix = false",
  }),
  wholeMutant("apply: a delete is no hotfix", {
    file: hotfixes,
    find: "if (write.isDelete && deployed > write.modRevision && ownerOf(prefixes, key, deployed) === own)",
    replace: "if (write.isDelete)",
  }),
  wholeMutant("apply: a write with a message is no hotfix", {
    file: hotfixes,
    find: "lease === 0 && annotation?.isDeployment !== true",
    replace: "lease === 0 && annotation === null",
  }),
  wholeMutant("apply: the delete of a key with a lease is a hotfix", {
    file: hotfixes,
    find: " && lease === 0",
    replace: "",
  }),
  wholeMutant("undo: the option atomic is ignored", {
    file: undo,
    find: "options.atomic !== false ?",
    replace: "false ?",
  }),
  wholeMutant("undo: it is atomic only on request", {
    file: undo,
    find: "options.atomic !== false ?",
    replace: "options.atomic === true ?",
  }),
  wholeMutant("undo: an apply without changes reverts the write of another client", {
    file: "src/client/apply/from_object.ts",
    find: "(!dryRun && hasChanges)",
    replace: "!dryRun",
  }),
  wholeMutant("undo: a dry run reverts the write of another client", {
    file: "src/client/apply/from_object.ts",
    find: "(!dryRun && hasChanges)",
    replace: "hasChanges",
  }),
  wholeMutant("undo: it always marks a deployment", {
    file: undo,
    find: "options.asDeployment === true",
    replace: "true",
  }),
  wholeMutant("undo: its transaction has no annotation", {
    file: "src/client/keys/revert_store.ts",
    find: "{ ...size, ...limits, ...annotation }",
    replace: "{ ...size, ...limits }",
  }),
  wholeMutant("undo: a restored hotfix counts as deployed", {
    file: "src/client/keys/revert_store.ts",
    find: "[asDeployment]: hotfixes.length === 0",
    replace: "[asDeployment]: true",
  }),
  wholeMutant("undo: an atomic undo ends without a write after a conflict", {
    file: "src/client/keys/revert.ts",
    find: 'if (result !== "too_large") continue;',
    replace: 'if (result !== "too_large") return { ok: true, results: untouched };',
  }),
];
