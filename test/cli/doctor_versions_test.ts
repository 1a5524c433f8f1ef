/** Which nodes the doctor tells the operator to upgrade. */
import { expect, test } from "bun:test";
import { agreementFindings } from "../../src/doctor/checks/agreement.ts";
import type { Examination } from "../../src/doctor/examination.ts";

test.each([
  [
    ["0.10.0+a", "0.2.0+b", "0.2.0+b"],
    [2, 3],
  ],
  [["0.2.0+a", "0.2.0+a", "0.2.0+b"], [3]],
  [
    ["0.6.0+a", "0.6.0", "0.6.0"],
    [2, 3],
  ],
])("with versions %j, the doctor reports nodes %j", (versions, outdated) => {
  const reports = versions.map((version, at) => ({ node_id: at + 1, version, transport: { kind: "tcp" } }));
  const findings = agreementFindings({ reports, machines: new Map() } as unknown as Examination);
  expect(findings.map(({ nodes }) => nodes)).toEqual([outdated]);
});
