/** The lineage of a cluster that a release has created without one, and of the clusters that continue it. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { startNode } from "../../src/mod.ts";
import { lineageField } from "../../src/service/cluster/lineage.ts";
import { jsonObject, proa } from "../cli/proa.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { beforeFirstElection } from "../cluster/virtual_cluster.ts";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const released = join(import.meta.dirname, "../released");

async function succeed(...args) {
  const { status, stdout, stderr } = await proa([...args, "--json"]);
  expect(status, stderr).toBe(0);
  return jsonObject(stdout);
}

/** Runs a command that prepares `data` for node 1, and returns the status of that node. */
async function statusAfter(command, data) {
  const [peer, service] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const servers = `1,${peer},${service}`;
  await succeed(...command, "--servers", servers, "--data", data);
  await using _node = await startNode({ id: 1, servers, data });
  return await until(async () => {
    const status = await (await fetch(`http://${service}/api/status`)).json();
    return status.lineage !== null && status;
  });
}

test("a new cluster never looks like a release without lineages, which every client would follow", () => {
  const fields = [];
  return withSingleNode({ onChange: (node) => fields.push(lineageField(node)) }, async () => {
    expect(fields).not.toContainEqual({});
    expect(fields).toContainEqual({ lineage: null });
  });
});

test("a backup that is requested before the first election has the lineage", () =>
  beforeFirstElection(
    async ({ nodes }) => {
      const headers = { "X-Proa-Timeout-Ms": "30000" };
      const save = async ({ url }) => Buffer.from(await (await fetch(`${url}/v1/snapshot`, { headers })).bytes());
      const backups = await Promise.all(nodes.map(save));
      const lineage = await until(() => lineageField(nodes[0].node).lineage);
      expect(backups.map((backup) => backup.includes(lineage))).toEqual([true, true, true]);
    },
    { writeMs: 100 },
  ));

test("a restore and a recovery of a released cluster have its id as their lineage", () =>
  inTempDirectory(async (directory) => {
    execFileSync("tar", ["xzf", join(released, "level_7/nodes.tar.gz"), "-C", directory]);
    const data = join(directory, "n1");
    const backup = join(directory, "backup");
    const { cluster_id: clusterId } = await succeed("backup", "save", backup, "--data", data);
    const restored = await statusAfter(["backup", "restore", backup, "--id", "1"], join(directory, "restored"));
    const recovered = await statusAfter(["node", "recover", "--yes"], data);
    for (const status of [restored, recovered]) {
      expect(status.lineage).toBe(clusterId);
      expect(status.cluster_id).not.toBe(clusterId);
    }
    expect([restored.recovered_from, recovered.recovered_from]).toEqual([undefined, [clusterId]]);
  }));

test("the backup of another space is restored as an unrelated cluster", () =>
  inTempDirectory(async (directory) => {
    const restore = ["backup", "restore", join(released, "space_level_7.snapshot"), "--id", "1"];
    const status = await statusAfter(restore, join(directory, "restored"));
    expect(status.lineage).toBe(status.cluster_id);
  }));
