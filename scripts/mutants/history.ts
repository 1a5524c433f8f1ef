/** Bugs in what old revisions, histories of keys and watches show, and in what compaction leaves of them. */
import { mutant, type Mutant, wholeMutant } from "./mutant.ts";

export const historyMutants: readonly Mutant[] = [
  mutant("a revision that is compacted is read all the same", {
    file: "src/store/queries.ts",
    find: "if (revision >= compactedRevision && revision <= keys.revision) return true;",
    replace: "if (revision <= keys.revision) return true;",
  }),
  mutant("compaction forgets what its own revision shows", {
    file: "src/store/queries.ts",
    find: "(versions.isTombstone(row) && rows.modRevision(row) <= compactedRevision)",
    replace: "rows.modRevision(row) <= compactedRevision",
  }),
  mutant("the leader compacts twice as much", {
    file: "src/store/compaction_due.ts",
    find: "isLong ? revisionBefore(keys, retained) : 0;",
    replace: "isLong ? revisionBefore(keys, Math.floor(retained / 2)) : 0;",
  }),
  mutant("a watch goes on behind what is compacted without a word", {
    file: "src/store/changes.ts",
    find: "if (query.from.revision <= compactedRevision) {",
    replace: "if (query.from.revision < 1) {",
  }),
  mutant("a watch that meets a node that is behind goes back", {
    file: "src/store/changes.ts",
    find: "from.revision > revision ? from :",
    replace: "",
  }),
  mutant("time follows a leader's clock backwards", {
    file: "src/store/revision_times.ts",
    find: "(newest === null || second > newest)) return this.push(next, second);",
    replace: "(newest === null || second !== newest)) return this.push(next, second);",
  }),
  mutant("a clock that is far behind keeps the latest time", {
    file: "src/store/revision_times.ts",
    find: "if (second === null || second < newest - clockSkewSecondsMax)",
    replace: "if (second === null)",
  }),
  mutant("times from before a clock was set back are trusted", {
    file: "src/store/revision_times.ts",
    find: "if (gap > revision) return",
    replace: "if (gap < 0) return",
  }),
  mutant("compaction drops the time of a readable revision", {
    file: "src/store/revision_times.ts",
    find: "if (this.revision(this.start + 1) > compactedRevision + (isBeforeGap ? 1 : 0)) break;",
    replace: "if (this.revision(this.start) > compactedRevision) break;",
  }),
  mutant("a watch skips the rest of a revision", {
    file: "src/store/changes.ts",
    find: "return skip === 0 ? first : Math.min(first + skip, history.firstFrom(revision + 1));",
    replace: "return skip === 0 ? first : history.firstFrom(revision + 1);",
  }),
  mutant("a leader that is elected again does not name its author", {
    file: "src/store/groups/store_machine.ts",
    find: "    this.authorRecorder.reset();\n",
    replace: "",
  }),
  mutant("an author outlasts its leader's term", {
    file: "src/store/key_space.ts",
    find: "    this.versions.setAuthor(noAuthor);\n",
    replace: "",
  }),
  mutant("an expiry has the author of the previous write", {
    file: "src/store/groups/lease_expiry.ts",
    find: "count > 0 && { author: expiryAuthor }",
    replace: "count < 0 && { author: expiryAuthor }",
  }),
  mutant("the history of a range omits the oldest retained revision", {
    file: "src/store/range_history.ts",
    find: "history.firstFrom(this.limits.after + 1)",
    replace: "history.firstFrom(this.limits.after + 2)",
  }),
  wholeMutant("the revocation of a lease has the author of the previous write", {
    file: "src/service/propose.ts",
    find: 'return decodeLease(command.body()).kind === "revoke";',
    replace: "return false;",
  }),
];
