/** Which client certificates get a successor, and what renewals cost the cluster. */
import { expect, test } from "bun:test";
import { certificateLifetimeMsDefault, validFor } from "../../src/net/tls/member_certificate.ts";
import { issueClientCertificate } from "../../src/service/access/certificate_issue.ts";
import { otherMachines } from "../../src/lib/messages/rotation_advice.ts";
import { machinesBytesMax, machinesMax } from "../../src/service/access/certificate_machines.ts";
import { certificatesMax, storeChange } from "../../src/service/access/certificate_records.ts";
import { addCertificate, revokeCertificate } from "../../src/service/access/certificates.ts";
import { contextDigest, updateContext } from "../../src/service/access/client_context.ts";
import { allowForLostRenewals, restoreMark } from "../../src/service/access/lost_renewals.ts";
import { changeRules, digestOfPassword, disableUsers } from "../../src/service/access/users.ts";
import { changeMembers } from "../../src/service/cluster/members.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { holdersOf } from "../../src/service/join/ca_holders.ts";
import { inheritedCaChange } from "../../src/service/join/inherited_ca.ts";
import { requireAuthority } from "../../src/service/join/join_records.ts";
import { rejection } from "../helpers/errors.ts";
import { lifetimeMs, withOwnCa } from "./renewal_scene.ts";
import { backdateMs } from "../../src/net/tls/issue_time.ts";

const dueMs = lifetimeMs / 2;

test.each(["with", "without"])("renewals keep the user, the key, the lifetime and one record %s users", (users) =>
  withOwnCa(async ({ world, callOn, issue, update, renew, presented, list, issued }) => {
    if (users === "without") await disableUsers(callOn());
    let pair = await issue();
    const { keyId } = presented(pair);
    for (let round = 0; round < 3; round++) {
      const { certificate, renew_in_ms: waitMs } = await update(pair);
      expect(certificate).toBeNull();
      await world.sleep(waitMs);
      pair = await renew(pair);
      const { commonName, keyId: key, validFrom, expiresAt, serialNumber } = presented(pair);
      expect([commonName, key, expiresAt - validFrom - backdateMs]).toEqual(["shop", keyId, lifetimeMs]);
      expect((await list()).certificates).toMatchObject([{ serial: serialNumber, renewable: true }]);
    }
    expect(issued().length).toBe(1);
  }),
);

test("concurrent and repeated requests share one renewal, and write nothing more", () =>
  withOwnCa(async ({ world, cluster, issue, update, renew, presented, writes }) => {
    const pair = await issue();
    await update(pair);
    const before = writes();
    await update(pair);
    await world.sleep(dueMs);
    const twenty = () =>
      Promise.all(Array.from({ length: 20 }, (_, at) => renew(pair, "web-1", cluster.nodes[at % 3])));
    const all = [...(await twenty()), ...(await twenty())];
    expect(new Set(all.map((one) => presented(one).serialNumber)).size).toBe(1);
    for (const one of [all[0], pair, all[0], pair]) await update(one);
    expect(writes() - before).toBe(2);
  }));

test("an issue, a renewal and a claim each leave one line in the audit log", () =>
  withOwnCa(async ({ world, leader, callOn, callerOf, presented, issue, renew, listWithoutKey, forge }) => {
    const asRoot = callOn(leader, callerOf(presented(await issue({ user: "root" }))));
    const lines = [];
    const audit = { record: (event: string, fields: object) => lines.push({ event, ...fields }) };
    Object.assign(leader.service.context.access, { audit });
    const [pair, old] = [await issue({}, asRoot), await listWithoutKey()];
    await rejection(issue({ user: "nobody" }, asRoot));
    await world.sleep(dueMs);
    const renewed = await renew(pair, "web-1", leader);
    for (const one of [renewed, old, old, await forge(old)]) await renew(one, "web-1", leader);
    const [first, second, claimed] = [pair, renewed, old].map((one) => presented(one).serialNumber);
    expect(lines.filter(({ event }) => event === "certificate")).toMatchObject([
      { change: "issue", name: "shop", serial: first, user: "root", outcome: "ok" },
      { change: "issue", name: "nobody", serial: null },
      { change: "renew", name: "shop", serial: second, machine: "web-1", user: "shop" },
      { change: "claim", name: "shop", serial: claimed },
      { change: "contest", name: "shop", serial: claimed },
    ]);
  }));

test("a password beside the certificate does not change whose certificate is renewed", () =>
  withOwnCa(async ({ world, leader, callOn, callerOf, presented, issue }) => {
    await changeRules(callOn(), [
      { kind: "setPassword", name: "root", secret: await digestOfPassword("secret", callOn()) },
    ]);
    const pair = await issue();
    await world.sleep(dueMs);
    const caller = callerOf(presented(pair), `Basic ${btoa("root:secret")}`);
    const { certificate: cert } = await updateContext(callOn(leader, caller), { machine: "web-1" });
    expect([caller.user, presented({ ...pair, cert }).commonName]).toEqual(["root", "shop"]);
  }));

test("a rotation renews only recorded, renewable certificates", () =>
  withOwnCa(async ({ leader, cryptography, callOn, presented, issue, renew, sign, forge, rotate }) => {
    const [listed, fixed, ofHost] = [await issue(), await issue({ renewable: false }), await sign("root")];
    const host = { node: leader.id, clusterId: leader.node.clusterId, keyId: presented(ofHost).keyId };
    await addCertificate(callOn(), ofHost.cert, host);
    const copyOfHost = await sign("root", { key: ofHost.key });
    for (const { cert } of [fixed, copyOfHost]) await addCertificate(callOn(), cert);
    await rotate();
    const others = [await sign("shop"), await forge(listed), await sign("root", { key: listed.key })];
    for (const pair of [fixed, ofHost, copyOfHost, ...others]) expect(await renew(pair)).toBeNull();
    const [leaf] = presented(await renew(listed)).chain;
    expect(cryptography.hasSigned(requireAuthority(leader.node.records).cert, leaf)).toBe(true);
  }));

test("an expired record renews no fresh certificate of its key", () =>
  withOwnCa(async ({ world, issue, renew, sign, rotate }) => {
    const { key } = await issue({ lifetime_ms: 2000 });
    await world.sleep(2001);
    await rotate();
    expect(await renew(await sign("shop", { key }))).toBeNull();
  }));

test("an open connection renews nothing once its CA has ended", () =>
  withOwnCa(async ({ issue, renew, rotate, endRotation }) => {
    const pair = await issue();
    await rotate();
    await renew(pair);
    await endRotation();
    expect(await renew(pair)).toBeNull();
  }));

test("a follower that has missed a revocation grants no successor", () =>
  withOwnCa(async ({ world, cluster, follower, callOn, issue, renew }) => {
    const pair = await issue();
    await world.sleep(dueMs);
    await renew(pair);
    await cluster.isolate(follower.id);
    await revokeCertificate(callOn(), { certificate: pair.cert });
    const renewal = rejection(renew(pair));
    await world.sleep(100);
    cluster.heal();
    expect((await renewal).reason).toBe("certificate_revoked");
  }));

test.each(["revocation of the key", "removal of the user"])("a %s wins every race with a renewal", (end) =>
  withOwnCa(async ({ world, leader, callOn, addUser, presented, issue, renew, rotate, settle, issued }) => {
    const pairs = [];
    for (let at = 0; at < 16; at++) pairs.push(await addUser(`u${at}`).then(() => issue({ user: `u${at}` })));
    await rotate();
    const granted = [];
    for (const [at, pair] of pairs.entries()) {
      const renewal = renew(pair).catch(() => null);
      await world.sleep(2 * at);
      if (end === "revocation of the key") await revokeCertificate(callOn(), { certificate: pair.cert });
      else await changeRules(callOn(), [{ kind: "deleteUser", name: `u${at}` }]).then(() => addUser(`u${at}`));
      granted.push(await renewal);
    }
    await settle();
    expect([issued(), granted.includes(null), granted.some(Boolean)]).toEqual([[], true, true]);
    for (const pair of granted.filter(Boolean))
      expect(leader.service.context.access.revoked.check({ certificate: presented(pair) })).not.toBeNull();
  }),
);

test.each([
  ["file of the first certificate", 0],
  ["file of a renewal", 1],
  ["number of the first certificate", 0],
  ["number of a renewal", 1],
])("a revocation by the %s ends all certificates of the key", (by, at) =>
  withOwnCa(async ({ world, leader, callOn, callerOf, presented, issue, renew, sign, rotate, list }) => {
    const pairs = [await issue({ user: "root" })];
    await world.sleep(dueMs);
    pairs.push(await renew(pairs[0]));
    await rotate();
    pairs.push(await renew(pairs[1]), await sign("root", { key: pairs[0].key }));
    const request = by.startsWith("file")
      ? { certificate: pairs[at].cert }
      : { serial: presented(pairs[at]).serialNumber };
    const own = await rejection(revokeCertificate(callOn(leader, callerOf(presented(pairs[2]))), request));
    expect(own.message).toContain("this request uses it");
    const { revoked_at } = await revokeCertificate(callOn(), request);
    expect(await revokeCertificate(callOn(), request)).toMatchObject({ revoked_at });
    expect((await list()).certificates).toMatchObject([{ revoked_at }]);
    const { access } = leader.service.context;
    for (const caller of pairs.map((pair) => callerOf(presented(pair)))) {
      await access.identify(caller);
      const forwarded = access.callerOfDelegationToken(access.delegationTokenOf(caller), callerOf(null));
      for (const { credentials } of [caller, forwarded])
        expect(access.revoked.check(credentials)?.reason).toBe("certificate_revoked");
    }
  }),
);

test("the exported file revokes its renewals after its CA has ended", () =>
  withOwnCa(async ({ leader, callOn, presented, issue, renew, sign, rotate, endRotation }) => {
    const pair = await issue();
    await rotate();
    const certificate = presented(await renew(pair));
    await endRotation();
    const foreign = await rejection(revokeCertificate(callOn(), { certificate: (await sign("shop")).cert }));
    expect(foreign.message).toContain("has not signed it");
    await revokeCertificate(callOn(), { certificate: pair.cert });
    expect(leader.service.context.access.revoked.check({ certificate })?.reason).toBe("certificate_revoked");
  }));

test("a restored record without a key revokes the renewals that it does not know", () =>
  withOwnCa(async ({ world, leader, callOn, presented, listWithoutKey, renew, issued }) => {
    const pair = await listWithoutKey("shop", lifetimeMs);
    const [saved] = issued();
    await addCertificate(callOn(), pair.cert);
    await world.sleep(dueMs);
    const certificate = presented(await renew(pair));
    await changeRecords(callOn(), [storeChange(saved)]);
    await revokeCertificate(callOn(), { serial: saved.serial });
    expect(leader.service.context.access.revoked.check({ certificate })?.reason).toBe("certificate_revoked");
  }));

test("a restore lets only the records that were valid in the backup renew", () =>
  withOwnCa(async ({ world, leader, callOn, issue, update, renew, sign, issued, list }) => {
    const expired = await issue({ lifetime_ms: 1000 });
    let pair = await issue();
    await update(pair);
    await world.sleep(1500);
    const saved = [...issued().map(storeChange), restoreMark(leader.node.records, world.wallTime())];
    for (let round = 0; round < 2; round++) pair = await world.sleep(dueMs).then(() => renew(pair));
    await changeRecords(callOn(), saved);
    await issue({ user: "root", lifetime_ms: 100 * lifetimeMs, renewable: false }); // deletes ended records
    expect(
      await renew(await sign("shop", { key: expired.key, validity: validFor(1, new Date(world.wallTime() + 400)) })),
    ).toBeNull();
    await world.sleep(dueMs);
    pair = await renew(pair);
    await update(pair);
    expect((await list()).expiring.filter(({ missed_by }) => missed_by)).toEqual([]);
  }));

test("after a restore, the list shows the known expiry until it has passed, and then that of a lost renewal", () =>
  withOwnCa(async ({ world, leader, callOn, issue, list }) => {
    const listedExpiry = async () => Date.parse((await list()).certificates[0].expires_at);
    await issue();
    const known = await listedExpiry();
    await world.sleep(dueMs);
    await changeRecords(callOn(), [restoreMark(leader.node.records, world.wallTime())]);
    expect(await listedExpiry()).toBe(known);
    await world.sleep(known + 1 - world.wallTime());
    expect(await listedExpiry()).toBeGreaterThan(world.wallTime());
  }));

test("a client that has renewed after a backup of a rotation keeps renewing", () =>
  withOwnCa(async ({ world, leader, callOn, issue, renew, rotate, endRotation, issued }) => {
    const pair = await issue();
    await rotate();
    const saved = [...issued().map(storeChange), restoreMark(leader.node.records, world.wallTime())];
    const next = await renew(pair);
    await endRotation();
    await changeRecords(callOn(), saved);
    await world.sleep(dueMs);
    expect(await renew(next)).not.toBeNull();
  }));

test("a full list of renewable certificates fits the records, also after a restore", () =>
  withOwnCa(async ({ leader, callOn, issue, update, issued }) => {
    const pair = await issue();
    await update(pair);
    const [record] = issued();
    const numbered = (at: number) => ({
      ...record,
      serial: `${1e9 + at}`.padEnd(32, "F"),
      keyId: `${at}`.padEnd(32, "f"),
    });
    const copies = Array.from({ length: certificatesMax - 1 }, (_, at) => ({ ...numbered(at), renewedAt: 1.8e12 }));
    await changeRecords(callOn(), copies.map(storeChange));
    await changeRecords(
      callOn(),
      copies.map(({ machines: _, ...one }) =>
        storeChange({ ...one, serial: `4${one.serial.slice(1)}`, keyId: `r${one.keyId}`, revokedAt: 1.8e12 }),
      ),
    );
    expect((await rejection(issue())).code).toBe("TOO_LARGE");
    await changeRecords(callOn(), [restoreMark(leader.node.records, 0)]);
    await allowForLostRenewals(callOn());
    expect(issued().every(({ mayLastUntil }) => mayLastUntil !== undefined)).toBe(true);
    await revokeCertificate(callOn(), { certificate: pair.cert });
  }));

test("each machine holds up a rotation until it has presented its new certificate", () =>
  withOwnCa(async ({ leader, cryptography, ca, callOn, presented, issue, update, renew, sign, rotate }) => {
    const holders = () => holdersOf(callOn().context, cryptography.keyIdOf(ca.cert)).map(({ machine }) => machine);
    const [pair, ofHost] = [await issue(), await sign("root")];
    const host = { node: leader.id, clusterId: leader.node.clusterId, keyId: presented(ofHost).keyId };
    await addCertificate(callOn(), ofHost.cert, host);
    for (const machine of ["a", "b"]) await update(pair, machine);
    await update(ofHost, "laptop");
    await rotate();
    const next = await renew(pair, "a");
    expect(holders()).toEqual(["a", "b", "laptop"]);
    await update(next, "a");
    await update(await issue({ user: "root" }), "laptop");
    expect(holders()).toEqual(["b"]);
  }));

test("the machines beyond the limits hold up a rotation until their certificate expires", () =>
  withOwnCa(
    async ({ cryptography, ca, callOn, issue, update, renew, rotate, issued, writes }) => {
      const [pair, second] = [await issue(), await issue({ user: "root" })];
      const names = Array.from({ length: machinesMax + 3 }, (_, at) => `\u001b[2J${"é".repeat(500)}${at}`);
      for (const name of names) await update(pair, name);
      const before = writes();
      await update(pair, otherMachines);
      expect([writes(), issued()[0].machines.length]).toEqual([before, machinesMax + 1]);
      expect(issued()[0].machines[0].name).toMatch(/^[\w~]{1,64}$/);
      await rotate();
      const next = await renew(pair, names[0]);
      for (const name of [...names, otherMachines]) await update(next, name);
      const holders = holdersOf(callOn().context, cryptography.keyIdOf(ca.cert));
      expect(holders.map(({ machine }) => machine)).toEqual([otherMachines, null]);

      const filler = (at: number) => ({ serial: `F${at}`, machines: [{ name: "m".repeat(machinesBytesMax / 4) }] });
      await changeRecords(callOn(), [1, 2, 3, 4].map(filler).map(storeChange));
      await update(second);
      expect(issued()[1].machines).toMatchObject([{ name: otherMachines }]);
    },
    { nodes: 1 },
  ));

test("only a machine that has missed its renewal is reported", () =>
  withOwnCa(async ({ world, issue, update, renew, list }) => {
    const missed = async () => (await list()).expiring.map(({ missed_by }) => missed_by);
    const pair = await issue();
    expect(await missed()).toEqual([undefined]); // no context renews it yet
    for (const machine of ["a", "b"]) await update(pair, machine);
    await world.sleep(dueMs);
    await update(await renew(pair, "a"), "a");
    expect(await missed()).toEqual([]);
    await world.sleep(dueMs / 2);
    expect(await missed()).toEqual([["b"]]);
  }));

test("a key that a context uses hides the expiry of no other key of its user", () =>
  withOwnCa(async ({ world, presented, issue, update, list }) => {
    const expiring = async () => (await list()).expiring.map(({ serial }) => serial);
    const [secret, replaced] = [await issue(), await issue({ renewable: false })];
    await update(replaced, "web-1");
    await update(await issue({ lifetime_ms: certificateLifetimeMsDefault }), "web-1");
    await world.sleep(0.8 * lifetimeMs);
    expect(await expiring()).toEqual([presented(secret).serialNumber]);
    await issue({ lifetime_ms: certificateLifetimeMsDefault }); // the next secret
    expect(await expiring()).toEqual([]);
  }));

test("a non-renewable certificate is reported only in the last quarter of its lifetime", () =>
  withOwnCa(async ({ world, issue, list }) => {
    await issue({ renewable: false });
    expect((await list()).expiring).toEqual([]);
    await world.sleep(0.8 * lifetimeMs);
    expect((await list()).expiring).toHaveLength(1);
  }));

test("the digest is the same on all nodes, and changes when a certificate is due", () =>
  withOwnCa(async ({ world, cluster, callOn, presented, issue, update, settle }) => {
    const pair = await issue();
    const digests = () => [
      ...new Set(cluster.nodes.map((node) => contextDigest(callOn(node).context, presented(pair)))),
    ];
    const { digest } = await update(pair);
    await settle();
    expect(digests()).toEqual([digest]);
    await world.sleep(dueMs);
    expect(digests()).not.toContain(digest);
  }));

test("a certificate of 0.7.0 is recorded when its client presents it", () =>
  withOwnCa(async ({ presented, listWithoutKey, update, renew, sign, forge, rotate, list }) => {
    const pair = await listWithoutKey();
    await update(
      await sign("shop", {
        serial: presented(pair).serialNumber,
        validity: validFor(2 * certificateLifetimeMsDefault, new Date(presented(pair).validFrom)),
      }),
    );
    expect((await list()).certificates[0].renewable).toBeUndefined();
    await update(pair);
    await rotate();
    expect(await renew(await forge(pair))).toBeNull();
    expect((await list()).certificates).toMatchObject([{ renewable: true, contested: true }]);
    expect(await renew(pair)).not.toBeNull();
  }));

test.each(["the start of a rotation", "the removal of a member", "the restore of a backup"])(
  "after %s, only root records a certificate of 0.7.0",
  (event) =>
    withOwnCa(async ({ leader, other, callOn, listWithoutKey, update, forge, rotate }) => {
      const pair = await listWithoutKey();
      if (event === "the start of a rotation") await rotate();
      else if (event === "the restore of a backup")
        await changeRecords(callOn(), [inheritedCaChange(requireAuthority(leader.node.records))]);
      else await changeMembers(callOn(), { request: { kind: "remove", id: other.id }, plan: false });
      for (const one of [await forge(pair), pair]) expect((await update(one)).renew_in_ms).toBeNull();
      await addCertificate(callOn(), pair.cert);
      expect((await update(pair)).renew_in_ms).not.toBeNull();
    }),
);

test("a short certificate of 0.7.0 is recorded, but renewed only once root has added it", () =>
  withOwnCa(async ({ world, callOn, presented, listWithoutKey, renew, list, issued }) => {
    const pair = await listWithoutKey("shop", lifetimeMs);
    await world.sleep(dueMs);
    expect(await renew(pair)).toBeNull();
    expect([issued()[0].keyId, (await list()).certificates[0].renewable]).toEqual([presented(pair).keyId, false]);
    await addCertificate(callOn(), pair.cert);
    expect(await renew(pair)).not.toBeNull();
  }));

test("two keys that claim one certificate of 0.7.0 are not renewed until root decides", () =>
  withOwnCa(async ({ callOn, listWithoutKey, update, renew, forge, rotate, list }) => {
    const pair = await listWithoutKey();
    const forged = await forge(pair);
    for (const one of [forged, pair, forged]) await update(one);
    await rotate();
    expect([await renew(forged), await renew(pair)]).toEqual([null, null]);
    expect((await list()).certificates).toMatchObject([{ renewable: false, contested: true }]);
    await addCertificate(callOn(), pair.cert);
    expect([await renew(forged), (await renew(pair)) !== null]).toEqual([null, true]);
  }));

test("an unrecorded certificate gets no key recorded", () =>
  withOwnCa(async ({ leader, callOn, callerOf, presented, issue, renew, sign, rotate }) => {
    const as = (pair) => callOn(leader, callerOf(presented(pair)));
    const [recorded, unrecorded, added] = [await issue({ user: "root" }), await sign("root"), await sign("shop")];
    expect((await rejection(issue({}, as(unrecorded)))).code).toBe("FORBIDDEN");
    expect(await addCertificate(as(unrecorded), added.cert)).toMatchObject({ renewable: false });
    await rotate();
    expect(await renew(added)).toBeNull();
    await addCertificate(as(recorded), added.cert);
    expect(await renew(added)).not.toBeNull();
  }));

test("the first command of root after the upgrade can issue a certificate", () =>
  withOwnCa(async ({ leader, callOn, callerOf, presented, listWithoutKey, issue, list }) => {
    await issue({}, callOn(leader, callerOf(presented(await listWithoutKey("root")))));
    expect((await list()).certificates.map(({ renewable }) => renewable)).toEqual([true, true]);
  }));

test("during a rotation, a new token gets a key recorded, but the old key of a host does not", () =>
  withOwnCa(async ({ leader, callOn, callerOf, presented, issue, sign, rotate }) => {
    const { access } = leader.service.context;
    const ofHost = await sign("root");
    await addCertificate(callOn(), ofHost.cert, {
      node: leader.id,
      clusterId: leader.node.clusterId,
      keyId: presented(ofHost).keyId,
    });
    const asHost = () => callOn(leader, callerOf(presented(ofHost)));
    await issue({}, asHost());
    const earlier = await access.tokenOf(access.rules.users.get("root"), 60_000);
    await rotate();
    const ended = await rejection(issue({}, callOn(leader, callerOf(null, `Bearer ${earlier}`))));
    expect(ended.message).toContain("rotation of the CA");
    expect((await rejection(issue({}, asHost()))).code).toBe("FORBIDDEN");
    const token = await access.tokenOf(access.rules.users.get("root"), 60_000);
    await issue({}, callOn(leader, callerOf(null, `Bearer ${token}`)));
  }));

test("a key is issued to one user, and never again after its revocation", () =>
  withOwnCa(async ({ cryptography, callOn, issue, issued }) => {
    const { key, cert } = await issue();
    const again = (user: string) =>
      issueClientCertificate(callOn(), { user, public_key: cryptography.publicKeyOf(key) });
    await again("shop");
    expect(issued().length).toBe(1);
    expect((await rejection(again("root"))).code).toBe("INVALID_REQUEST");
    await revokeCertificate(callOn(), { certificate: cert });
    expect((await rejection(again("shop"))).code).toBe("INVALID_REQUEST");
    expect((await rejection(issue({ user: "node:1" }))).code).toBe("NOT_FOUND");
  }));

test("below level 10, the records stay those of 0.7.0", () =>
  withOwnCa(
    async ({ world, ca, callOn, issue, update, sign, issued, writes }) => {
      expect((await rejection(issue())).code).toBe("UPGRADE_NEEDED");
      const pair = await sign("shop");
      await addCertificate(callOn(), pair.cert);
      expect(Object.keys(issued()[0])).toEqual(["serial", "issuer", "name", "expiresAt", "ca"]);
      const before = writes();
      await world.sleep(dueMs);
      expect(await update(pair)).toMatchObject({ ca: ca.cert, certificate: null, renew_in_ms: null });
      expect(writes()).toBe(before);
    },
    { level: 9 },
  ));

test("no client renews after the deadline of a rotation, although the old CA still waits for the members", () =>
  withOwnCa(async ({ issue, rotate, renew, update }) => {
    const [early, late] = [await issue(), await issue()];
    await rotate({ overlap_ms: 5000 });
    const successor = await renew(early);
    expect(successor).not.toBeNull();

    await rotate({ overlap_ms: 0 });
    expect(await update(late, "web-2")).toMatchObject({ certificate: null, renew_in_ms: null });
    expect(await renew(early)).toBeNull();
    expect((await update(successor)).renew_in_ms).toBeGreaterThan(0);

    await rotate({ overlap_ms: 5000 });
    expect(await renew(late, "web-2")).not.toBeNull();
  }));
