/** The list shows a certificate as ended only if the cluster neither accepts nor renews it. */
import { expect, test } from "bun:test";
import { certificateRows, expiringIn } from "../../src/api/certificate_list.ts";
import { lastOfEachUser } from "../../src/api/certificate_successors.ts";
import { certificateFindings } from "../../src/doctor/checks/certificates.ts";
import { withoutSuccessor } from "../../src/service/access/certificate_expiry.ts";
import { newestSerialOf } from "../../src/service/access/certificate_json.ts";
import { addCertificate, revokeCertificate } from "../../src/service/access/certificates.ts";
import { restoreMark } from "../../src/service/access/lost_renewals.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { holdersOf } from "../../src/service/join/ca_holders.ts";
import { caRecord, requireAuthority } from "../../src/service/join/join_records.ts";
import { examinationOf } from "../cli/reports.ts";
import { rejection } from "../helpers/errors.ts";
import { lifetimeMs, withOwnCa } from "./renewal_scene.ts";

async function rowsOf({ list, world }): Promise<readonly string[]> {
  const rows = certificateRows(await list(), [], world.wallTime());
  return rows.map(({ state, machines }) => (machines === null ? state : `${state}: ${machines}`));
}

test("after a restore, a certificate is listed as valid for as long as a lost renewal of it is renewed", () =>
  withOwnCa(async (scene) => {
    const { world, leader, callOn, issue, list, sign, renew } = scene;
    const pair = await issue();
    await issue({ user: "root", renewable: false });
    const mark = restoreMark(leader.node.records, world.wallTime());
    await world.sleep(lifetimeMs * 0.7);
    const lost = await sign("shop", { key: pair.key });
    await world.sleep(lifetimeMs * 0.6);
    await changeRecords(callOn(), [mark]);
    const rows = certificateRows(await list(), [], world.wallTime());
    expect(rows.map(({ certificate, state }) => `${certificate.name} ${state}`)).toEqual([
      "root expired",
      "shop valid",
    ]);
    expect(Date.parse(rows[1].certificate.expires_at)).toBeGreaterThan(world.wallTime());
    // A client that cannot renew has lost access, so the alert stays.
    expect(withoutSuccessor(callOn().context).map(({ name }) => name)).toEqual(["shop", "root"]);
    expect(await renew(lost)).not.toBeNull();
    await world.sleep(lifetimeMs * 1.1);
    expect(await rowsOf(scene)).toEqual(["expired: web-1 (not renewed)", "expired"].toReversed());
  }));

test("a deadline that locks out one machine leaves the certificate valid, and that machine reported", () =>
  withOwnCa(async (scene) => {
    const { world, leader, callOn, issue, update, renew, rotate, endRotation } = scene;
    const pair = await issue();
    for (const machine of ["a", "b"]) await update(pair, machine);
    await rotate();
    const next = await renew(pair, "a");
    await update(next, "a");
    await endRotation();
    const value = JSON.stringify({ ...requireAuthority(leader.node.records), endedAt: world.wallTime() });
    await changeRecords(callOn(), [{ name: caRecord, value }]);
    expect(await rowsOf(scene)).toEqual(["valid: b (not renewed), a"]);
    await update(next, "c");
    expect(await rowsOf(scene)).toEqual(["valid: b (not renewed), a, c"]);
  }));

test("a machine whose certificate has expired stays reported while another machine renews the key", () =>
  withOwnCa(async (scene) => {
    const { world, issue, update, renew } = scene;
    let pair = await issue();
    for (const machine of ["a", "b"]) await update(pair, machine);
    for (let round = 0; round < 3; round++) {
      await world.sleep(lifetimeMs * 0.6);
      await update((pair = await renew(pair, "a")), "a");
    }
    expect(await rowsOf(scene)).toEqual(["valid: b (not renewed), a"]);
    await update(pair, "b");
    expect(await rowsOf(scene)).toEqual(["valid: a, b"]);
  }));

test("an expired certificate of a context stays listed beside a later certificate of its user", () =>
  withOwnCa(async (scene) => {
    const { world, issue, update } = scene;
    await update(await issue());
    await world.sleep(lifetimeMs * 1.1);
    await issue({ lifetime_ms: 100 * 86_400_000 });
    expect(await rowsOf(scene)).toEqual(["expired: web-1 (not renewed)", "valid"]);
  }));

test("the doctor does not call a certificate expired that the cluster accepts", () => {
  const entry = { serial: "0A", name: "shop", issuer: "test", expires_at: "2020-01-01T00:00:00.000Z" };
  const messageFor = (certificates: readonly object[], more = {}): string => {
    const expiringCertificates = expiringIn({ certificates, expiring: [{ ...entry, ...more }] });
    return certificateFindings(examinationOf({ reports: [], silent: [] }, { expiringCertificates }))[0].message;
  };
  const accepted = [{ ...entry, expires_at: "9000-01-01T00:00:00.000Z" }];
  expect(messageFor([])).toContain("has no successor, and expired");
  expect(messageFor(accepted)).toMatch(
    /may be in use until 9000.*, but any client that has not renewed it lost access/,
  );
  expect(messageFor(accepted, { missed_by: ["b"] })).toMatch(/may be in use until 9000.*, but b lost access/);
});

test("a revocation names the remaining certificates by their numbers in the list", () =>
  withOwnCa(async ({ world, callOn, issue, renew, issued }) => {
    const [revoked, other] = [await issue(), await issue()];
    await world.sleep(lifetimeMs * 0.6);
    await renew(other);
    const { remaining_access: remaining } = await revokeCertificate(callOn(), { certificate: revoked.cert });
    expect(remaining.certificates).toEqual(issued().map(newestSerialOf));
    expect(remaining.certificates[0]).toHaveLength(40);
  }));

test("during a rotation, the key of a host neither adds, prolongs nor removes a holder", () =>
  withOwnCa(async ({ world, leader, cryptography, ca, callOn, presented, issue, update, sign, rotate, writes }) => {
    const validity = { from: new Date(0), until: new Date(world.wallTime() + 100 * lifetimeMs) };
    await update(await issue({ user: "root" }), "admin");
    const ofHost = await sign("root", { validity });
    const host = { node: leader.id, clusterId: leader.node.clusterId, keyId: presented(ofHost).keyId };
    await addCertificate(callOn(), ofHost.cert, host);
    await update(await sign("root", { key: ofHost.key }), "laptop");
    await rotate();
    const before = writes();
    for (const machine of ["old-disk", "laptop", "admin"]) await update(ofHost, machine);
    expect(writes()).toBe(before);
    const holders = holdersOf(callOn().context, cryptography.keyIdOf(ca.cert));
    expect(holders.map(({ machine }) => machine)).toEqual(["admin", "laptop"]);
  }));

test("an issue does not serialize the earlier records again", () =>
  withOwnCa(async ({ issue, issued }) => {
    for (let count = 0; count < 2; count++) await issue();
    let serialized = 0;
    Object.defineProperty(issued()[0], "toJSON", { value: () => ++serialized });
    await issue();
    expect(serialized).toBe(0);
  }));

test("a repeated request is signed once, and a refused one is not signed", () =>
  withOwnCa(async ({ issue, cryptography }) => {
    const request = { public_key: cryptography.publicKeyOf((await issue()).key) };
    const signed = cryptography.issued.size;
    await issue(request);
    expect((await rejection(issue({ ...request, user: "root" }))).message).toContain("the key belongs to another");
    expect(cryptography.issued.size - signed).toBe(1);
  }));

test("certificates of one user that expire together are not compared in pairs", () => {
  let reads = 0;
  const certificates = Array.from({ length: 500 }, (_, at) => ({
    name: "shop",
    get expiresAt() {
      reads++;
      return 1e9 - at;
    },
  }));
  expect(lastOfEachUser(certificates, certificates, 0)).toHaveLength(500);
  expect(reads).toBeLessThan(500 * 25);
});
