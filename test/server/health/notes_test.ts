/** The notes of the status, and the doctor's advice about settings that cannot act. */
import { expect, test } from "bun:test";
import { assessHealth, clusterView } from "../../../src/api/cluster_view.ts";
import { inactiveSettingFindings } from "../../../src/doctor/checks/inactive_settings.ts";
import { spaceFindings } from "../../../src/doctor/checks/spaces.ts";
import { healthNotes } from "../../../src/server/health/notes.ts";
import { serverOf } from "../../../src/sim/world/incarnation.ts";
import { inVirtualTime, type Scene } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";
import { hintText, proa } from "../../../src/lib/errors.ts";

async function examine({ cluster }: Scene) {
  const running = cluster.nodes.filter(({ isUp }) => isUp);
  const reports = await Promise.all(running.map(async ({ url }) => (await fetch(`${url}/api/status`)).json()));
  const assessment = { ...assessHealth({ reports, silent: [] }), reports, isRoot: true };
  const advice = inactiveSettingFindings(assessment).map(
    ({ severity, command }) => `${severity}: ${hintText(command)}`,
  );
  return { ...assessment.view, advice };
}

const untilNotes = (scene: Scene, ...notes: readonly string[]): Promise<unknown> =>
  until(`the notes are ${notes.join("; ")}`, async () => (await examine(scene)).notes?.join() === notes.join());

test("replace_voter_after is noted while the cluster has no working spare", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, client } = scene;
    expect(await examine(scene)).not.toHaveProperty("notes");
    await client.admin.changeSettings({ replace_voter_after: "1m" });
    expect(await examine(scene)).toMatchObject({
      health: "healthy",
      notes: ["replace_voter_after cannot act: the cluster has no spare"],
      advice: ["advice: proa cluster add 4 HOST:PORT --learner"],
    });
    await client.admin.addLearner(serverOf(4));
    await cluster.join(4);
    await until(() => cluster.at(4).node.view(0).ready);
    expect(await examine(scene)).not.toHaveProperty("notes");
    await untilNotes(scene, "node 4 is a spare");
    expect(await examine(scene)).toMatchObject({ advice: [], nodes: [{}, {}, {}, { role: "follower", spare: true }] });
    cluster.kill(4);
    await untilNotes(scene, "node 4 is a spare", "replace_voter_after cannot act: no spare works; check node 4");
  }));

test("replace_voter_after is noted with two voters", () =>
  inVirtualTime({ nodes: 2 }, async (scene) => {
    await scene.client.admin.changeSettings({ replace_voter_after: "1m" });
    expect((await examine(scene)).notes).toEqual([expect.stringContaining("fewer than three voters")]);
  }));

test("changed backup settings are noted while there is no target", () =>
  inVirtualTime(async (scene) => {
    await scene.client.admin.changeSettings({ backup_interval: "6h", backup_keep: 24, backup_keep_daily: 7 });
    expect(await examine(scene)).toMatchObject({
      notes: ["backup_interval and backup_keep_daily cannot act: backup_to is not set"],
      advice: [expect.stringContaining("proa cluster set backup_to=DIRECTORY backup_recipients=")],
    });
  }));

test("a changed retention is noted by a leader without automatic compaction", () =>
  inVirtualTime(async ({ client, leader, follower }) => {
    expect(healthNotes(leader.node, false)).toEqual({});
    await client.admin.changeSettings({ history_revisions: 10 });
    expect([healthNotes(leader.node, true), healthNotes(follower.node, false)]).toEqual([{}, {}]);
    expect(healthNotes(leader.node, false).inactive_settings).toMatchObject([
      { name: "history_revisions", space: "default", cause: "no_auto_compaction" },
    ]);
  }));

test("a space is noted until it has its new voters", () =>
  inVirtualTime(async (scene) => {
    const { cluster, client, leader, follower } = scene;
    await client.admin.createSpace({ name: "placed", voters: [leader.id] });
    cluster.kill(follower.id);
    const body = JSON.stringify({ voters: [1, 2, 3] });
    const change = fetch(`${leader.url}/v1/spaces/placed`, { method: "PATCH", body });
    await untilNotes(scene, "the voters of the space placed are still changing; stop no other voter");
    cluster.start(follower.id);
    await change;
    await until(async () => (await examine(scene).catch(() => ({ notes: [] }))).notes === undefined);
  }));

test("the spaces that list a replaced voter are noted until their voters are changed", () =>
  inVirtualTime({ heartbeatMs: 300, joiners: 1 }, async (scene) => {
    const { cluster, client, leader, follower } = scene;
    await client.admin.createSpace({ name: "solo", voters: [follower.id] });
    await client.admin.createSpace({ name: "pair", voters: [leader.id, follower.id] });
    await client.admin.changeSettings({ replace_voter_after: "6s" });
    await client.admin.addLearner(serverOf(4));
    await cluster.join(4);
    await untilNotes(scene, "node 4 is a spare");
    cluster.kill(follower.id);
    await until(() => leader.node.inspect(0).committedMembership.learners.includes(follower.id));
    cluster.start(follower.id);
    await until(() => cluster.at(follower.id).node.view(0).ready);
    const spare = `node ${follower.id} is a spare`;
    const unmoved = `a spare has replaced node ${follower.id}, but not in`;
    await untilNotes(scene, spare, `${unmoved} the spaces pair and solo, whose voters you must change`);
    const reports = [leader.node.health.notes()];
    expect(spaceFindings({ spaces: [], view: clusterView({ reports: [], silent: [] }), reports })).toMatchObject([
      { severity: "advice", message: expect.stringContaining(unmoved), command: proa`space set pair --voters IDS` },
    ]);
    await client.admin.changeSpace("pair", { voters: [leader.id, 4] });
    await untilNotes(scene, spare, `${unmoved} the space solo, whose voters you must change`);
  }));
