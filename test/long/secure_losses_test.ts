/** Accepted losses in a cluster with its own CA, whose start and certificates depend on the log (rule P19). */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type EmbeddedHost, withEmbeddedHosts } from "../e2e/embedded_host.ts";
import { pki } from "../e2e/host.ts";
import { until } from "../helpers/until.ts";

const data = dirname(pki);
const hourMs = 3_600_000;

/** Restarts the node, so that its database has all earlier writes. */
const checkpoint = (host: EmbeddedHost): Promise<void> => host.restart();

/** Stops the node, and leaves its log as a kill would have, without the writes since the last checkpoint. */
async function loseEnd(host: EmbeddedHost): Promise<void> {
  await host.ok(`cp ${data}/raft.db kept`);
  await host.kill();
  await host.ok(`mv kept ${data}/raft.db && rm -f ${data}/raft.db-wal`);
}

async function acceptLoss(host: EmbeddedHost): Promise<void> {
  await loseEnd(host);
  expect(await host.ok("proa node repair --accept-loss --yes")).toContain("votes again");
}

const trustedBy = ({ home }: EmbeddedHost): string => readFileSync(join(home, pki, "ca.crt"), "utf8");

test.each([
  ["its last write", "", ""],
  ["its last write and its files in pki", `rm -r ${pki}`, ""],
  ["its last write, and starts with --new-ca", "", "--init --new-ca"],
])("a secure single node serves after it has lost %s", (_, damage, flags) =>
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("proa put k old");
    await checkpoint(a);
    await a.ok("proa put k lost");
    await acceptLoss(a);
    if (damage !== "") await a.ok(damage);
    await a.embed(`--existing ${flags}`);
    expect(await a.ok("proa get k")).toBe("old");
  })(),
);

test(
  "a secure voter gets its lost writes from a learner whose join it has lost too",
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    const token = await a.token();
    await checkpoint(a);
    await b.embed(`--join ${a.service} --token ${token} --advertise ${b.at} --learner`, "context saved");
    await a.ok("proa put k kept");
    await b.connect().get("k");
    await acceptLoss(a);
    expect(await a.refusal("--existing --init --new-ca")).toContain("more than one member");
    await a.embed("--existing");
    expect(await a.ok("proa get k")).toBe("kept");
  }),
);

/** The overlaps of the rotations before and after the checkpoint. */
test.each([
  ["a whole rotation", [], [0]],
  ["the end of a rotation", [hourMs], [0]],
  ["the start of a rotation", [], [hourMs]],
  ["a rotation, and the start of the next", [], [0, hourMs]],
])("the CA stays as it was after an accepted loss of %s", (_, kept, lost) =>
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("proa context export first.json");
    for (const overlapMs of kept) await a.rotate(overlapMs);
    await checkpoint(a);
    for (const overlapMs of lost) await a.rotate(overlapMs);
    const [trusted, { fingerprint, previous }] = [trustedBy(a), await a.admin.ca()];
    await acceptLoss(a);
    await a.embed("--existing", "had lost a rotation");
    await until("the node follows the record", async () => (await a.admin.ca()).waiting_for.length === 0);
    const status = await a.admin.ca();
    expect(status.fingerprint).toBe(fingerprint);
    if (lost.includes(0)) await a.fails('PROA_CONNECTION="$(cat first.json)" proa put k v', 8, "");
    else expect([trustedBy(a), status.previous?.fingerprint]).toEqual([trusted, previous?.fingerprint]);
  })(),
);

/** Gives `client` a context of the user ada, and uses it once. */
async function addClient(host: EmbeddedHost, client: EmbeddedHost): Promise<void> {
  await host.ok(`proa user add ada --no-password --role root && proa context export ${client.home}/ada.json --for ada`);
  await client.ok("proa context import ada.json && proa put k v");
}

const holdersIn = async (host: EmbeddedHost) => (await host.admin.ca()).held_by.map(({ name }) => name);

test(
  "a client whose renewal the log has lost releases the old CA again, and stays listed",
  withEmbeddedHosts(async (a, client) => {
    await a.init();
    await addClient(a, client);
    await a.rotate(hourMs);
    await checkpoint(a);
    await client.ok("proa put k v");
    expect(await holdersIn(a)).toEqual([]);
    await acceptLoss(a);
    await a.embed("--existing");
    expect(await holdersIn(a)).toEqual(["ada"]);
    await client.ok("proa put k v");
    expect(await holdersIn(a)).toEqual([]);
    await a.rotate(0);
    await a.rotate(hourMs);
    expect(await holdersIn(a)).toEqual(["ada"]);
  }),
);

test(
  "the next rotation waits for a client that has renewed in a lost rotation",
  withEmbeddedHosts(async (a, client) => {
    await a.init();
    await addClient(a, client);
    await checkpoint(a);
    await a.rotate(hourMs);
    await client.ok("proa put k v");
    await a.rotate(0);
    await acceptLoss(a);
    await a.embed("--existing", "had lost a rotation");
    await a.rotate(hourMs);
    expect(await holdersIn(a)).toEqual(["ada"]);
    await client.ok("proa put k v");
    expect(await holdersIn(a)).toEqual([]);
  }),
);

test(
  "voters that have all lost a rotation give their status, and accept the loss while the others run",
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    await b.join(a);
    for (const host of [a, b]) {
      await host.kill();
      await host.ok(`cp ${data}/raft.db kept`);
    }
    await Promise.all([a, b].map((host) => host.embed("--existing")));
    await a.rotate(0);
    for (const host of [a, b]) {
      await host.kill();
      await host.ok(`mv kept ${data}/raft.db && rm -f ${data}/raft.db-wal`);
    }
    await b.embed("--existing");
    expect(await a.ok("proa node repair --accept-loss --yes")).toContain("node 2 waits too");
  }),
);

test(
  "a recovery keeps the CA of a rotation that the survivor's log has lost",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await checkpoint(a);
    await a.rotate();
    const { fingerprint } = await a.admin.ca();
    await loseEnd(a);
    expect(JSON.parse(await a.ok("proa node recover --yes --json"))).toMatchObject({ trusted_ca: { fingerprint } });
  }),
);
