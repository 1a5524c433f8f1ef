/** A generated operator runs, damages and repairs real nodes. Each case is a shell script that checks itself. */
import { test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildBinary } from "../../../scripts/build.ts";
import { runsAllSetups } from "../../helpers/all_setups.ts";
import { run } from "../../helpers/run.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { leftOut, missing } from "../../helpers/tools.ts";
import { checkGenerated, generatedTimeoutMs } from "./check_generated.ts";
import { scriptsOf } from "./operator/scripts.ts";

const root = join(import.meta.dirname, "../../..");
const reason = missing(["bash", "unshare", "setpriv", "mount", "ip", "ss", "curl", "jq"], { root: true });

test.skipIf(reason !== null)(
  `an operator who follows the hints keeps one cluster and its data${leftOut(reason)}`,
  () =>
    checkGenerated({
      cases: (seed) => scriptsOf(seed, { isLong: runsAllSetups }),
      runs: runsAllSetups ? 4 : 1,
      check: runScript,
    }),
  generatedTimeoutMs,
);

/** Shrunk failures, and messages that the invariants do not prescribe. */
const examples = {
  "a node survives a change of its files' owner before its first write": [
    "on a create plain 1 ada",
    "on a install_service",
    "on a rehearse_running foreign . 0",
  ],
  "a sole voter does not start with unreadable certificates, or on a log that is outdated or needs a corrupt value": [
    "on a create init 1 ada",
    "on a rehearse unreadable pki",
    "on a change_flags --audit-log audit",
    "on a write default 100000",
    "on a copy_directory",
    "on a write team 100000",
    "on a snapshot",
    "on a compare_values default",
    "on a rehearse outdated 'raft.db*'; printed 'is older than snapshots/0-[^ ]* and snapshots/1-'",
    "on a rehearse overwritten 'segments/0-*'; printed 'cannot apply entry'",
    "on a rehearse foreign ../../logs",
    `on a rehearse read_only; printed '"ok":true,"refuses_start":true'`,
    "on a damage missing raft.db-wal",
    "on a follow_hints; printed 'missing: the log was committed.*and the spaces team'",
  ],
  "a sole voter that runs without a segment is rescued": [
    "on a create plain 1 root",
    "on a write default 100000",
    "on a snapshot",
    "on a damage missing 'segments/0-*'",
    "on a follow_hints; printed 'If every copy is corrupt'",
  ],
  "a member whose log has lost the other voters does not lead, a removal is named, and the hints recover a lost quorum":
    [
      "on a create plain 1 ada",
      "on a stop",
      "on a add_host",
      "on a add_host",
      "on a rehearse truncated raft.db-wal; printed 'is older than.*proa node repair'",
      "on c remove_host running",
      "on b lose_disk",
      "on a follow_hints; printed 'node recover'",
    ],
};

for (const [title, steps] of Object.entries(examples))
  test.skipIf(reason !== null)(`${title}${leftOut(reason)}`, () => runScript(steps), generatedTimeoutMs);

function runScript(steps: readonly string[]): Promise<void> {
  const script = ["#!/bin/bash", ". test/long/generated/operator/world.sh", ...steps, ""].join("\n");
  return inTempDirectory(async (directory) => {
    const path = join(directory, "case.sh");
    writeFileSync(path, script);
    const env = { PROA: process.env["PROA"] ?? buildBinary() };
    const { status, stdout, stderr } = await run("bash", [path], { cwd: root, env });
    if (status !== 0) throw new Error(`\n${stdout}${stderr}\nRun this script as root in the checkout:\n\n${script}`);
  });
}
