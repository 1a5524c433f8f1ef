/** The certificates of removed users and hosts, and the passwords that a certificate cannot set. */
import { expect, test } from "bun:test";
import { hostName, hostSubject } from "../../src/net/tls/host_subject.ts";
import { datedSerial, earliestIssueOf, backdateMs } from "../../src/net/tls/issue_time.ts";
import { initializeCluster } from "../../src/server/managed/initialize.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { Caller, credentialsOf } from "../../src/service/access/caller.ts";
import { storeListed } from "../../src/service/access/certificate_list.ts";
import { revokedIn, storeChange } from "../../src/service/access/certificate_records.ts";
import { addCertificate } from "../../src/service/access/certificates.ts";
import { withCertificateIds } from "../../src/service/access/revoked_certificates.ts";
import { changeRules, digestOfPassword } from "../../src/service/access/users.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import { removalOf, removalRevocationsMax, revokedRecordPrefix } from "../../src/store/removed_users.ts";
import { writeRecordChanges } from "../../src/wire/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";
import { clusterId } from "../store/groups/cluster.ts";
import { encoded, PolicyCluster, put, rules, type Submitted } from "./policy_cluster.ts";
import { pipelineOf } from "./test_pipeline.ts";
import { subjectText } from "../../src/service/access/forwarded_certificates.ts";

const secret = new Uint8Array(0);
const [add, remove] = [
  { kind: "addUser", name: "sam", secret },
  { kind: "deleteUser", name: "sam" },
] as const;

/** With `isManaged: false`, the CA belongs to the operator, and authentication is disabled. */
function withCa(body, { isManaged = true } = {}): Promise<void> {
  return withSingleNode({ hasFastPasswords: true }, async ({ node, service: { context } }) => {
    const time = { now: Date.now() };
    const cryptography = new SimCryptography(() => time.now);
    const platform = { ...context.platform, wallTime: () => time.now, cryptography };
    const ca = await cryptography.newAuthority("test");
    const call = {
      context: { ...context, platform, trustedCas: () => ca.cert },
      caller: ownCaller,
      deadline: context.clock.now() + 60_000,
    };
    if (isManaged) await initializeCluster(node, ca, null, platform);
    /** A certificate of sam, as another tool issues it. */
    const issue = async (from = time.now) => {
      const key = cryptography.newPrivateKey();
      const validity = { from: new Date(from), until: new Date(time.now + 10 * backdateMs) };
      const request = { kind: "client", subject: { commonName: "sam" }, validity } as const;
      const cert = await cryptography.signPublicKey(ca, cryptography.publicKeyOf(key), request);
      const caller = () =>
        new Caller("", credentialsOf({ certificate: cryptography.verify({ cert, key }, ca.cert) }, null));
      return { cert, caller, denial: () => context.access.authorizeNeed(caller(), "user")?.reason ?? null };
    };
    await body({ node, time, call, issue, cryptography, ca });
  });
}

test.each([true, false])("only a certificate from after a removal counts (own CA and users: %p)", (isManaged) =>
  withCa(
    async ({ time, call, issue }) => {
      await changeRules(call, [add]);
      const [unlisted, ancient, ahead] = [await issue(), await issue(0), await issue(time.now + 500)];
      await addCertificate(call, ahead.cert);
      await changeRules(call, [remove]);
      time.now += 1000;
      await changeRules(call, [add]);
      const [fresh, backdated] = [await issue(), await issue(time.now - 300_000)];
      expect([fresh.denial(), backdated.denial()]).toEqual([null, "certificate_revoked"]);
      await addCertificate(call, backdated.cert);
      expect(backdated.denial()).toBeNull();

      await addCertificate(call, ahead.cert);
      expect((await rejection(addCertificate(call, ancient.cert))).message).toContain("before the removal");
      for (const old of [unlisted, ancient, ahead]) expect(old.denial()).toBe("certificate_revoked");
      await changeRules(call, [remove, add]);
      for (const old of [fresh, backdated]) expect(old.denial()).toBe("certificate_revoked");
    },
    { isManaged },
  ),
);

test("after a removal whose revocations do not fit, only a certificate that is listed again counts", () =>
  withCa(async ({ node, time, call, issue }) => {
    const revoked = Array.from({ length: removalRevocationsMax }, (_, at) => ({
      name: revokedRecordPrefix + at,
      value: JSON.stringify({ serial: `F${at}`, name: "ada", revokedAt: time.now }),
    }));
    await changeRecords(call, revoked);
    await changeRules(call, [add]);
    const [listed, unlisted] = [await issue(), await issue()];
    await addCertificate(call, listed.cert);
    await changeRules(call, [remove]);
    expect(removalOf(node.records, "sam")?.removedAt).toBeNull();
    time.now += 1000;
    await changeRules(call, [add]);
    const fresh = await issue();
    for (const each of [listed, unlisted, fresh]) expect(each.denial()).toBe("certificate_revoked");
    await addCertificate(call, fresh.cert);
    expect(fresh.denial()).toBeNull();
    for (const old of [listed, unlisted]) expect(old.denial()).toBe("certificate_revoked");
  }));

test("a certificate that is issued during the removal of its user is not listed", () =>
  withCa(async ({ node, call }) => {
    for (const serial of ["0A", "0B"]) {
      await changeRules(call, [add]);
      const { records } = node;
      await changeRules(call, [remove]);
      expect(await storeListed(call, "issue", records, { serial, name: "sam", keyId: serial })).toBe(false);
    }
  }));

test("a new user does not inherit a certificate that 0.7.0 has listed", () =>
  withCa(async ({ node, call, issue, cryptography }) => {
    const old = await issue();
    const { serial, issuer } = cryptography.identityOf(old.cert);
    await changeRecords(call, [storeChange({ serial, issuer, name: "sam" })]);
    await changeRules(call, [add]);
    expect(old.denial()).toBe("certificate_revoked");

    await changeRecords(call, [storeChange({ serial: "0B", issuer, name: "sam" })]);
    expect((await rejection(changeRules(call, [add]))).code).toBe("ALREADY_EXISTS");
    expect(revokedIn(node.records)).toHaveLength(1);
  }));

test.each([true, false])("a new user keeps a certificate that was added for it (listed by 0.7.0: %p)", (wasListed) =>
  withCa(
    async ({ call, issue, cryptography }) => {
      await changeRules(call, [
        { kind: "addUser", name: "root", secret },
        { kind: "giveRole", name: "root", role: "root" },
        { kind: "enable", secret: new Uint8Array(32) },
      ]);
      const fresh = await issue();
      const { serial, issuer } = cryptography.identityOf(fresh.cert);
      if (wasListed) await changeRecords(call, [storeChange({ serial, issuer, name: "sam" })]);
      await addCertificate(call, fresh.cert);
      await changeRules(call, [add]);
      expect(fresh.denial()).toBeNull();
    },
    { isManaged: false },
  ),
);

test("a certificate neither sets a first password nor replaces one", () =>
  withCa(async ({ call, issue }) => {
    await changeRules(call, [add]);
    const own = [{ kind: "setPassword", name: "sam", secret: await digestOfPassword("word", call) }];
    const { caller } = await issue();
    const denialOf = async (client: Caller) => (await rejection(changeRules({ ...call, caller: client }, own))).message;
    expect(await denialOf(caller())).toContain("only the role root can set a first one");
    await changeRules(call, own);
    expect(await denialOf(caller())).toContain("has signed in with a certificate");

    const signedIn = async () => {
      const client = new Caller("", {
        authorization: null,
        commonName: null,
        login: { name: "sam", password: "word" },
      });
      await call.context.access.identify(client);
      return client;
    };
    await changeRules({ ...call, caller: await signedIn() }, own);
    const racing = await signedIn();
    const removal = changeRules(call, [{ kind: "setPassword", name: "sam", secret }]);
    expect(await denialOf(racing)).toContain("the password is wrong");
    await removal;
    expect(call.context.access.rules.users.get("sam").digest).toHaveLength(0);
  }));

test("a serial number of proa has the time of issue, and no other number is taken for a time", () => {
  const now = Date.UTC(2030, 0, 1) + 123;
  const validFrom = now - 123 - backdateMs;
  const serial = datedSerial((count) => new Uint8Array(count).fill(255), now);
  expect(serial).toBe("7fffffffffffffffffff01b8dac5b47b");
  expect(earliestIssueOf({ serial, validFrom })).toBe(now);
  for (const other of ["7f".repeat(16), `${serial}00`, serial.slice(2)])
    expect(earliestIssueOf({ serial: other, validFrom })).toBe(validFrom);
});

test("the subject of a certificate and the name of a host keep their text", () => {
  const host = hostName({ id: 2, clusterId: "0c" });
  expect(subjectText({ name: "sam", issuedAt: 5, keyId: "0a", host })).toBe("~c2Ft~5~0a~host-2-0c");
});

/** The leader of three nodes without users, and the outcome of a write that a follower forwards to it. */
async function withoutUsers() {
  const cluster = new PolicyCluster();
  await cluster.endOf(cluster.writeAs("root", 0, rules({ kind: "disable" })));
  const { pipeline } = pipelineOf(cluster, 1);
  const forward = (fields: object): Promise<string> => {
    const certificate = { organizations: [], issuer: "CA", serialNumber: "0A", keyId: "0a", validFrom: 1, ...fields };
    const token = withCertificateIds(null, credentialsOf({ certificate }, null));
    const caller = new Caller("", credentialsOf({ certificate: null }, `Bearer ${token}`));
    const submitted: Submitted = { end: null, caller };
    const request = { kind: "write", consistency: "linearizable", hops: 1, timeoutMs: 5000, group: 0 } as const;
    pipeline.submit({ ...request, caller, count: 1, body: encoded(put("a")) }, (outcome) => {
      submitted.end = outcome.kind === "failed" ? (outcome.error.reason ?? outcome.error.code) : "ok";
    });
    return cluster.endOf(submitted);
  };
  return { cluster, forward };
}

test("a follower that has missed the removal of a user forwards no write of an unlisted certificate", async () => {
  const { cluster, forward } = await withoutUsers();
  await cluster.endOf(cluster.writeAs("root", 0, rules({ kind: "deleteUser", name: "ada", wallTimeMs: 5 })));
  expect(await forward({ commonName: "ada" })).toBe("certificate_revoked");
  expect(await forward({ commonName: "ada", validFrom: 6 })).toBe("ok");
  expect(await forward({ commonName: "bob" })).toBe("ok");
  const withoutTime = rules({ kind: "addUser", name: "ada", secret }, { kind: "deleteUser", name: "ada" });
  await cluster.endOf(cluster.writeAs("root", 0, withoutTime));
  expect(await forward({ commonName: "ada", validFrom: 6 })).toBe("certificate_revoked");
});

test("the certificate of a host ends with the entry that removes its node, listed or not", async () => {
  const { cluster, forward } = await withoutUsers();
  const hosts = [
    { node: 3, clusterId, keyId: "removed" },
    { node: 2, clusterId, keyId: "kept" },
    { node: 3, clusterId: "before a restore", keyId: "earlier" },
  ];
  const listed = hosts.map((host, at) => storeChange({ serial: `1${at}`, name: "root", host }));
  await cluster.endOf(cluster.writeAs("root", 0, (writer) => writeRecordChanges(writer, listed)));
  const outcomes = async () => [
    ...(await Array.fromAsync(hosts, ({ keyId }) => forward({ commonName: "root", keyId }))),
    ...(await Array.fromAsync([3, 2], (id) => forward(hostSubject("root", { id, clusterId })))),
  ];
  expect(await outcomes()).toEqual(["ok", "ok", "ok", "ok", "ok"]);
  const removal = cluster.change(cluster.node(1), { kind: "remove", id: 3 });
  cluster.until(() => removal.end !== null);
  expect(await outcomes()).toEqual(["certificate_revoked", "ok", "ok", "certificate_revoked", "ok"]);
});
