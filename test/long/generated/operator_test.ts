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
  () => checkGenerated({ cases: scriptsOf, runs: runsAllSetups ? 4 : 1, check: runScript }),
  generatedTimeoutMs,
);

/** Shrunk failures, and messages that the invariants do not prescribe. */
const examples = {
  "a node of --init keeps TLS when its certificates are lost, and names the fix for unusable files": [
    "on a create init 1 ada",
    "on a rehearse missing pki",
    "on a rehearse unreadable pki",
    "on a rehearse overwritten pki/ca.key",
    "on a rehearse missing raft.db-wal; printed 'loss of raft.db-wal'",
  ],
  "a sole voter does not start on a log that is older than a space, or that needs a corrupt value": [
    "on a create plain 1 ada",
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
  "a member whose log has lost the other voters does not lead a cluster of its own": [
    "on a create plain 1 ada",
    "on a stop",
    "on a add_host",
    "on a add_host",
    "on a rehearse truncated raft.db-wal; printed 'is older than.*proa node repair'",
  ],
  "the rescue of a log that was lost before the first snapshot states the loss": [
    "on a create plain 1 ada",
    "on a write default 10",
    "on a damage missing raft.db",
    "on a follow_hints; printed 'nothing can be saved'",
  ],
  "the hints recover a cluster that has lost two of three disks": [
    "on a create plain 3 ada",
    "on b lose_disk",
    "on c lose_disk",
    "on a follow_hints; printed 'node recover'",
  ],
  "a node that has seen its own removal names it at the next start": [
    "on a create plain 1 ada",
    "on a add_host",
    "on a remove_host running",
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
