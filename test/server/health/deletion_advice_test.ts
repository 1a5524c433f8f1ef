/** The doctor and the errors suggest deleting keys only if that can clear the alarm, and if nothing milder does. */
import { expect, test } from "bun:test";
import { alarmFindings } from "../../../src/doctor/checks/alarms.ts";
import type { Examination } from "../../../src/doctor/examination.ts";
import { hintText } from "../../../src/lib/errors.ts";
import { capacityError } from "../../../src/service/alarms.ts";

const disk = { kind: "NOSPACE", node: 1, message: "node 1 is low", cause: "disk_low", history_suffices: false };
const memory = { ...disk, kind: "NOMEMORY", cause: "data_too_large" };
const roomy = { available_bytes: 2 ** 40, size_bytes: 2 ** 40, inodes: null };

function findingsOf(alarms: readonly object[], more: object = {}, file_systems?: readonly object[]) {
  const machine = {
    start: { directory: "n1" },
    memory: { resident_bytes: 90 << 20 },
    disk: { ...roomy, log_bytes: 0, snapshots_bytes: 0 },
    files: file_systems && { file_systems },
  };
  const examination = { view: { alarms }, machines: new Map([[1, machine]]), reports: [], spaces: [], ...more };
  return alarmFindings(examination as unknown as Examination);
}

/** The doctor's line and the hint of a rejected write. */
function adviceOn(alarm): readonly string[] {
  const [{ message, command }] = findingsOf([alarm]);
  return [`${message} → ${hintText(command)}`, hintText(capacityError(alarm, { hasKeptValues: false }).hint)];
}

const destructive = /delete keys|kv del|cluster compact/;

test.each([
  ["a disk that another program has filled", { ...disk, deletion_suffices: false }, /→ du .*n1/, "free disk space"],
  ["a limit below the runtime", { ...memory, deletion_suffices: false }, /--memory-limit 512MiB/, "raise the memory"],
  [
    "a large process",
    { ...memory, cause: "process_too_large", deletion_suffices: false },
    /--memory-limit/,
    "raise the memory",
  ],
  ["a manual alarm", { ...disk, cause: "manual_alarm" }, /→ etcdctl alarm disarm$/, "etcdctl alarm disarm"],
])("no data is given up for %s", (_, alarm, command, hint) => {
  const advice = adviceOn(alarm);
  expect(advice).toEqual([expect.stringMatching(command), expect.stringContaining(hint)]);
  expect(advice.join()).not.toMatch(destructive);
});

test.each([disk, memory])("deleting keys is suggested if it clears $kind, but not if the history suffices", (alarm) => {
  const [finding, hint] = adviceOn({ ...alarm, deletion_suffices: true });
  expect([finding.split(" → ")[1], hint]).toEqual([
    "proa kv del --prefix PREFIX",
    expect.stringMatching(/delete keys/),
  ]);
  for (const advice of adviceOn({ ...alarm, deletion_suffices: true, history_suffices: true })) {
    expect(advice).toContain("cluster compact");
    expect(advice).not.toMatch(/delete keys|kv del|→ proa cluster compact/);
  }
});

test("a higher memory limit is not suggested for the fixed limit of key names", () => {
  for (const advice of adviceOn({ ...memory, cause: "key_names_too_large", deletion_suffices: true })) {
    expect(advice).toContain("delete keys");
    expect(advice).not.toContain("raise");
  }
});

test("the doctor suggests no deletion while another alarm would still block the puts", () => {
  const findings = findingsOf(
    [true, false].map((deletion_suffices, at) => ({ ...disk, node: at + 1, deletion_suffices })),
  );
  expect(JSON.stringify(findings)).not.toMatch(destructive);
});

test("the doctor asks for the space if the keys may be in another one", () => {
  const [finding] = findingsOf([{ ...disk, deletion_suffices: true }], { spaces: [{ name: "big", bytes: 1e9 }] });
  expect(hintText(finding.command)).toBe("proa kv del --space SPACE --prefix PREFIX");
});

test("the doctor counts files on the file system that lacks inodes", () => {
  const full = { ...roomy, path: "n1/segments", inodes: { available: 5, size: 1000 } };
  const [finding] = findingsOf([{ ...disk, deletion_suffices: false }], {}, [{ ...roomy, path: "n1" }, full]);
  expect(hintText(finding.command)).toMatch(/^du -xh --inodes .*n1\/segments\//);
});
