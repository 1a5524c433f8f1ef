/** Bugs in the writes of the library that only one option, or a large request, reaches. */
import { type Mutant, wholeMutant } from "./mutant.ts";

export const libraryWriteMutants: readonly Mutant[] = [
  wholeMutant("library write: a renewal ignores its request id", {
    file: "src/client/leases/leases.ts",
    find: "underRequestId(renewOperation(checkedId(id)), options)",
    replace: "renewOperation(checkedId(id))",
  }),
  wholeMutant("library write: the delete of a range ignores its request id", {
    file: "src/client/client.ts",
    find: "underRequestId(deleteRangeOperation(range), options)",
    replace: "deleteRangeOperation(range)",
  }),
  wholeMutant("library write: an apply ignores its request id", {
    file: "src/client/apply/apply.ts",
    find: "let id = request.requestId;",
    replace: "let id: RequestId | null = null;",
  }),
  wholeMutant("library write: an undo skips a large value", {
    file: "src/client/keys/revert.ts",
    find: "lease: before.lease || undefined, large: true",
    replace: "lease: before.lease || undefined, large: false",
  }),
  wholeMutant("library write: setVoters only plans its change", {
    file: "src/client/admin.ts",
    find: "`set the voters ${set.join()}`, options)",
    replace: "`set the voters ${set.join()}`, { ...options, dryRun: true })",
  }),
];
