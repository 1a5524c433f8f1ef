/** Sends each call at its documented limits, and counts the work of the node's longest event-loop turn. */
import { expect, test } from "bun:test";
import { resultsOf } from "../limits/cases.ts";
import { withMeteredNode } from "../limits/metered_node.ts";
import { loadAccess } from "../limits/states.ts";
import { suites } from "../limits/suites.ts";

for (const [name, { load, table }] of Object.entries(suites)) {
  const run = (): Promise<void> =>
    withMeteredNode(async (node) => {
      await loadAccess(node);
      await load?.(node);
      const problems: string[] = [];
      for await (const { title, problem } of resultsOf(node, table))
        if (problem !== null) problems.push(`${title}: ${problem}`);
      expect(problems).toEqual([]);
    });
  test(`no call blocks the event loop: ${name}`, run);
}
