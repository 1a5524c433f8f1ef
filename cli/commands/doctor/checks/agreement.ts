/** Settings and versions that differ between nodes. */
import type { NodeReport } from "../../../../src/client/node_status.ts";
import { keyOf } from "../../../../src/client/node_status.ts";
import type { Examination } from "../examination.ts";
import { type Finding, nodesText, type Severity } from "../finding.ts";
import { restartWith } from "../fixes.ts";

interface Shared {
  readonly check: string;
  readonly severity: Severity;
  readonly of: (report: NodeReport, found: Examination) => string | null;
  /** Sorts the preferred value first. Among equals, the most common value is preferred. */
  readonly order?: (a: string, b: string) => number;
  readonly many: string;
  /** The consequence of the difference. */
  readonly so: string;
  /** The fix for a node that differs from the majority. */
  readonly fix: (found: Examination, odd: { readonly id: number; readonly usual: string }) => string;
}

const shared: readonly Shared[] = [
  {
    check: "transports",
    severity: "critical",
    of: ({ transport }) => transport.kind,
    many: "transports",
    so: "they cannot communicate",
    fix: (found, { id, usual }) => restartWith(found, id, `--transport ${usual}`),
  },
  {
    check: "keys",
    severity: "critical",
    of: keyOf,
    many: "cluster keys",
    so: "they cannot communicate",
    fix: (found, { id, usual }) =>
      restartWith(
        found,
        id,
        usual === "none" ? "(without --cluster-key-file)" : "--cluster-key-file FILE_OF_THE_OTHERS",
      ),
  },
  {
    check: "versions",
    severity: "warning",
    of: ({ version }) => version,
    order: (a, b) => releaseOf(b).localeCompare(releaseOf(a), "en", { numeric: true }),
    many: "versions",
    so: "an upgrade is not finished",
    fix: (found, { id }) => restartWith(found, id, "INSTALL_THE_NEWER_BUILD && proa node start …"),
  },
  {
    check: "settings",
    severity: "advice",
    of: ({ node_id }, { machines }) => {
      const timeout = machines.get(node_id)?.start?.electionTimeoutMs;
      return timeout === undefined ? null : `${timeout} ms`;
    },
    many: "election timeouts",
    so: "the nodes with the shortest timeout start most elections",
    fix: (found, { id, usual }) => restartWith(found, id, `--election-timeout ${usual.replace(" ", "")}`),
  },
];

/** A version without its commit, which has no order. */
function releaseOf(version: string): string {
  return version.replace(/\+.*/, "");
}

export function agreementFindings(found: Examination): readonly Finding[] {
  return shared.flatMap(({ check, severity, of, order = () => 0, many, so, fix }): readonly Finding[] => {
    const told = found.reports.flatMap((report) => {
      const value = of(report, found);
      return value === null ? [] : [{ id: report.node_id, value }];
    });
    const groups = [...Map.groupBy(told, ({ value }) => value)].sort(
      ([a, x], [b, y]) => order(a, b) || y.length - x.length || (a < b ? 1 : -1),
    );
    const [usual, ...odd] = groups;
    const [first] = odd.flatMap(([, nodes]) => nodes);
    if (usual === undefined || first === undefined) return [];
    const parts = groups.map(([value, nodes]) => `${value} (${nodesText(nodes.map(({ id }) => id))})`);
    const message = `nodes have different ${many}, so ${so}: ${parts.join(", ")}`;
    const nodes = odd.flatMap(([, members]) => members.map(({ id }) => id));
    return [{ severity, check, nodes, here: false, message, command: fix(found, { id: first.id, usual: usual[0] }) }];
  });
}
