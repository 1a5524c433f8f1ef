/** Bugs in the keeper of a client's context. */
import type { Edit, Mutant } from "./mutant.ts";

const keeperTests = "test/client/context_keeper_test.ts";
const commandTests = "test/e2e/context_keeping_test.ts";
const keeper = "src/client/context/keeper.ts";

function found(name: string, [file, title]: readonly [file: string, title: string], ...edits: readonly Edit[]): Mutant {
  return { name: `context: ${name}`, scenario: { file, title }, edits };
}

export const contextMutants: readonly Mutant[] = [
  found("a response is saved into a replaced context", [keeperTests, "replaced or removed meanwhile"], {
    file: keeper,
    find: "return isSame && isTurn ? change : null;",
    replace: "return change;",
  }),
  found("each process asks for itself", [keeperTests, "asks once for twenty commands"], {
    file: keeper,
    find: "if (!pending.hasLeader || this.isBlocked(known)) return;",
    replace: "if (!pending.hasLeader) return;",
  }),
  found("a client asks before it knows that it can write", [keeperTests, "could not save the response"], {
    file: keeper,
    find: "if (!(await this.replace(context, { state: current.state }))) return false;",
    replace: "if (!(await this.replace(context, { state: current.state }).catch(() => true))) return false;",
  }),
  found("a clock that was set back extends a pause", [keeperTests, "unless the clock was set back"], {
    file: keeper,
    find: "each.from <= now && now < each.until",
    replace: "now < each.until",
  }),
  found("an unrelated cluster is followed", [keeperTests, "learns nothing from an unrelated cluster"], {
    file: "src/client/context/source.ts",
    find: "own.lineage && other.lineage ? own.lineage === other.lineage : own.cluster_id === other.cluster_id",
    replace: "true",
  }),
  found("a copy at most endpoints displaces the cluster", [keeperTests, "even beside a larger copy"], {
    file: "src/client/context/source.ts",
    find: "const chosen = original ?? largest;",
    replace: "const chosen = largest;",
  }),
  found("clones of a disk count as one machine", [keeperTests, "each host name"], {
    file: keeper,
    find: "return isKept ? saved : this.host + suffix;",
    replace: "return saved || this.host + suffix;",
  }),
  found("a context for one node gains the others", [keeperTests, "names one node"], {
    file: "src/client/context/refresh.ts",
    find: "source.isCertain && follows ?",
    replace: "source.isCertain ?",
  }),
  found("a CA that was never the cluster's is dropped", [commandTests, "CA of a proxy"], {
    file: "src/client/context/refresh.ts",
    find: "const blocks = [...present, ...kept];",
    replace: "const blocks = present;",
  }),
  found("the new certificate is never presented", [commandTests, "renewed on each runtime"], {
    file: keeper,
    find: "for (const isFirst of [true, false])",
    replace: "for (const isFirst of [false])",
  }),
  found("the CA that has ended stays trusted", [commandTests, "drop the CA that has ended"], {
    file: "src/client/context/refresh.ts",
    find: "const blocks = [...present, ...kept];",
    replace: "const blocks = [...present, ...others];",
  }),
];
