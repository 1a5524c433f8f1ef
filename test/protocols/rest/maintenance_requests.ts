/** Exercises backups, moving spaces and alarms for the OpenAPI test. */
import { expect } from "bun:test";
import { startNode } from "../../../src/mod.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { until } from "../../helpers/until.ts";
import type { DescribedApi } from "./described_api.ts";
import type { Scene } from "../../cluster/virtual_cluster.ts";

const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
const json = (body: unknown) => ({ body: JSON.stringify(body) });

export async function askMaintenance(api: DescribedApi, { cluster, leader, follower }: Scene): Promise<void> {
  const { id, url } = leader;
  await api.ask(url, "POST /v1/spaces", json({ name: "solo", voters: [id] }));
  await askUntil(api, url, "GET /v1/members?spaces=led", '"spaces":[{');
  await cluster.isolate(follower.id);
  const move = { ...json({ voters: [follower.id] }), headers: { "x-proa-timeout-ms": "1000" } };
  expect((await api.ask(url, "PATCH /v1/spaces/solo", move)).status).toBe(504);
  const begun = json({ voters: [follower.id], wait: false });
  expect(await (await api.ask(url, "PATCH /v1/spaces/solo", begun)).json()).toMatchObject({ moving: true });
}

export async function askFileTasks(
  api: DescribedApi,
  { cluster, client, leader, follower, other }: Scene,
): Promise<void> {
  const { url } = leader;
  await client.put("large", "v".repeat(40_000));
  for (const call of ["POST /v1/erase", "POST /v1/scrub"])
    await askUntil(api, url, call, '"done"', json({ id: "a", local: false }));
  await askUntil(api, url, "POST /v1/erase", '"done"', json({ id: "b", revision: 1 }));
  await askUntil(api, url, "POST /v1/scrub", '"age_ms"', json({ recent: true }));
  leader.disk.hang();
  await askUntil(api, url, "POST /v1/scrub", '"running"', json({ local: true }));
  for (const call of ["GET /api/status", "GET /v1/nodes"]) await askUntil(api, url, call, '"running":{');
  leader.disk.release();
  cluster.kill(other.id);
  for (const call of ["POST /v1/erase", "POST /v1/scrub"]) await askUntil(api, url, call, '"failed"', json({}));
  await askUntil(api, url, "POST /v1/members", '"unverified"', json({ remove: follower.id, plan: true }));
}

export function askDuringAlarm(api: DescribedApi): Promise<void> {
  return inTempDirectory(async (directory) => {
    const [peer, service, etcdPort] = await freePorts(3);
    const servers = `1,127.0.0.1:${peer},127.0.0.1:${service}`;
    await using node = await startNode({ id: 1, servers, data: `${directory}/data`, etcdPort });
    const url = `http://${node.service}`;
    const schedule = {
      backup_to: `${directory}/backups`,
      backup_interval: "1h",
      backup_keep: 1,
      backup_keep_daily: 1,
      backup_keep_weekly: 1,
      backup_recipients: recipient,
      replace_voter_after: "1h",
    };
    await api.ask(url, "PATCH /v1/settings", json(schedule));
    await api.ask(url, "GET /v1/settings");
    await askUntil(api, url, "GET /v1/backup", '"last":{');
    for (const target of ["other", "backups"])
      await api.ask(url, "PATCH /v1/settings", json({ backup_to: `${directory}/${target}`, backup_interval: "1s" }));
    await askUntil(api, url, "GET /v1/backup", '"unpruned"');
    await api.ask(url, "PATCH /v1/settings", json({ backup_recipients: "none" }));
    await api.ask(url, "GET /v1/backup");
    const alarm = { method: "POST", ...json({ action: "ACTIVATE", memberID: 1, alarm: "NOSPACE" }) };
    await (await fetch(`http://127.0.0.1:${etcdPort}/v3/maintenance/alarm`, alarm)).text();
    for (const call of ["GET /api/status", "GET /v1/nodes"]) await askUntil(api, url, call, "NOSPACE");
  });
}

function askUntil(api: DescribedApi, url: string, call: string, text: string, init = {}): Promise<true> {
  return until(`${call} shows ${text}`, async () => (await (await api.ask(url, call, init)).text()).includes(text));
}
