/** A schedule of backups needs recipients, or the operator's choice of `none`. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { decrypt, encrypt, parseRecipients } from "../../src/service/backup/encryption.ts";
import { recipientsIn, scheduleRecord } from "../../src/service/backup/schedule.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

test("a follower rejects a schedule without recipients, and changes no other setting of the request", () =>
  inVirtualTime(async ({ newSession, follower }) => {
    const { admin } = newSession({ hosts: [follower] }).library;
    const before = await admin.settings();
    const change = { backup_to: "/backups", history_revisions: 7, replace_voter_after: "1h" };
    expect(await rejection(admin.changeSettings(change))).toMatchObject({ code: "INVALID_REQUEST", applied: "no" });
    expect(await admin.settings()).toEqual(before);
  }));

test("post-quantum recipients work, but not together with classic ones", async () => {
  const keys = readFileSync(new URL("post_quantum_identity.txt", import.meta.url), "utf8");
  const [hybrid = "", identity = ""] = keys.match(/age1pq1\w+|AGE-SECRET-KEY-\S+/g) ?? [];
  const encrypted = await encrypt(new Blob(["data"]).stream(), await parseRecipients(hybrid));
  expect(Buffer.concat(await Array.fromAsync(decrypt(encrypted, [identity], "file"))).toString()).toBe("data");

  const mixed = [hybrid, "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg"];
  const error = { code: "INVALID_REQUEST", message: expect.stringContaining("mix post-quantum keys") };
  expect(await rejection(parseRecipients(mixed.join()))).toMatchObject(error);
  expect(await rejection(encrypt(new Blob([]).stream(), mixed))).toMatchObject(error);
});

test("none is remembered for later addresses, and is not stored as a recipient", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: { admin }, leader }) => {
    await admin.changeSettings({ backup_recipients: "none" });
    for (const address of ["/backups", "none", "/other"]) await admin.changeSettings({ backup_to: address });
    expect(await admin.backupStatus()).toMatchObject({ to: "/other", encryption_declined: true });
    expect(recipientsIn(leader.node.records)).toEqual([]);
  }));

test("a schedule that predates the rule continues and can be changed, but not moved", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: { admin }, leader: { node, service }, world }) => {
    const { context } = service;
    const value = JSON.stringify({ to: "/backups", since: 1, clusterId: node.clusterId });
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 5000 };
    await changeRecords(call, [{ name: scheduleRecord, value }]);
    await world.until(() => world.backupsAt("/backups").size > 0, 10_000);
    await admin.changeSettings({ backup_to: "/backups", backup_keep: 3 });
    expect(await rejection(admin.changeSettings({ backup_to: "/other" }))).toMatchObject({ code: "INVALID_REQUEST" });
  }));

test("cluster set names the way forward, and an unset variable does not clear the recipients", () =>
  withSingleNode(async ({ endpoint, client: { admin } }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });
    expect(await proa("proa cluster set backup_to=/backups")).toMatch(/age-keygen.*backup_recipients=none.*exit 2$/s);
    const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
    await admin.changeSettings({ backup_recipients: recipient });
    expect(await proa("proa cluster set backup_recipients=")).toEndWith("exit 2");
    expect(await admin.backupStatus()).toMatchObject({ state: "off", recipients: [recipient] });
  }));
