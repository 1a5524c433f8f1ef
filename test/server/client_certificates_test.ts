/** The list of client certificates over time: expiry, its limits, and the renewals on a host. */
import { expect, test } from "bun:test";
import { generateKeyPairSync } from "node:crypto";
import { parseSerial } from "../../src/net/tls/serial_number.ts";
import { initializeCluster } from "../../src/server/managed/initialize.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { certificatesMax, issuedIn, revokedIn, storeChange } from "../../src/service/access/certificate_records.ts";
import { addCertificate, listCertificates, revokeCertificate } from "../../src/service/access/certificates.ts";
import { NodeCertificates } from "../../src/service/access/node_certificates.ts";
import { RevokedCertificates } from "../../src/service/access/revoked_certificates.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { adoptionChanges } from "../../src/service/join/ca_adoption.ts";
import { finishRotation, rotateCa } from "../../src/service/join/ca_rotation.ts";
import { x509Cryptography } from "../../src/service/join/cryptography.ts";
import { authorityIn, caRecord } from "../../src/service/join/join_records.ts";
import { scrapeMetrics } from "../../src/service/metrics/scrape.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";

const dayMs = 86_400_000;

/** With `isManaged: false`, the CA belongs to the operator. */
function withCa(body, { isManaged = true } = {}): Promise<void> {
  return withSingleNode(async ({ node, service: { context } }) => {
    const time = { now: 1_000_000 };
    const cryptography = new SimCryptography(() => time.now);
    const platform = { ...context.platform, wallTime: () => time.now, cryptography };
    const ca = await cryptography.newAuthority("test");
    const call = {
      context: { ...context, platform, trustedCas: () => ca.cert },
      caller: ownCaller,
      deadline: context.clock.now() + 60_000,
    };
    if (isManaged) await initializeCluster(node, ca, null, platform);
    const issue = (commonName: string, lifetimeMs: number, signer = ca, from = 0, key?: string): Promise<string> => {
      const validity = { from: new Date(from), until: new Date(time.now + lifetimeMs) };
      return cryptography.signPublicKey(signer, key ?? cryptography.publicKeyOf(cryptography.newPrivateKey()), {
        kind: "client",
        subject: { commonName },
        validity,
      });
    };
    const list = async (): Promise<string[]> =>
      (await listCertificates(call)).certificates
        .map(({ name, revoked_at }) => `${name}${revoked_at ? " revoked" : ""}`)
        .sort();
    await body({ node, time, cryptography, call, ca, issue, list });
  });
}

test.each([
  ["0A4F", "0A4F"],
  ["a4:f1", "A4F1"],
  ["00:80:01", "8001"],
  ["serial=0a\n", "0A"],
  ["4096 (0x1000)", "1000"],
  ["0xada", "0ADA"],
  ["AB", "AB"],
  ["4f 1a 00 09", "4F1A0009"],
  ["serial=-7F3A", "7F3A"],
  ["-32570 (-0x7f3a)", "7F3A"],
  ["(Negative)7f:3a", "7F3A"],
  ["0A 0B", null],
  ["0A\n0B", null],
  ["ada", null],
  ["tls/ada.crt", null],
  ["", null],
])("the serial number %j is read as %p", (text, serial) => {
  expect(parseSerial(text)?.hexadecimal.serial ?? null).toBe(serial);
});

test("a public key has the id of its certificate, and each CA signs as itself", async () => {
  const { newAuthority, publicKeyOf, signPublicKey, idOfPublicKey, keyIdOf, hasSigned } = x509Cryptography;
  const cas = [await newAuthority("a"), await newAuthority("a")];
  const validity = { from: new Date(0), until: new Date(dayMs) };
  const generated = [
    generateKeyPairSync("ec", { namedCurve: "P-384" }),
    generateKeyPairSync("ed25519"),
    generateKeyPairSync("rsa", { modulusLength: 1024 }),
  ].map(({ publicKey }) => publicKey.export({ type: "spki", format: "pem" }));
  const compressed = `-----BEGIN PUBLIC KEY-----
MDkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDIgADaxfR8uEsQkf4vOblY6RA8ncDfYEt
6zOg9KE5RdiYwpY=
-----END PUBLIC KEY-----`;
  for (const [at, key] of [...generated, compressed].map(publicKeyOf).entries()) {
    const ca = cas[at % 2];
    const cert = await signPublicKey(ca, key, { kind: "client", subject: { commonName: "ada" }, validity });
    expect(idOfPublicKey(key)).toBe(keyIdOf(cert));
    expect(hasSigned(ca.cert, cert)).toBe(true);
  }
});

test("an expired certificate leaves the list, and the next addition deletes its record", () =>
  withCa(async ({ node, time, call, issue, list }) => {
    await addCertificate(call, await issue("short", 1000));
    await addCertificate(call, await issue("long", 9000));
    time.now += 1001;
    expect(await list()).toEqual(["long"]);
    await addCertificate(call, await issue("new", 9000));
    expect(issuedIn(node.records).map(({ name }) => name)).toEqual(["long", "new"]);
  }));

test("adding a certificate never undoes its revocation", () =>
  withCa(async ({ cryptography, call, issue, list }) => {
    const [byFile, bySerial] = [await issue("file", 1000), await issue("serial", 1000)];
    await revokeCertificate(call, { certificate: byFile });
    // 0.7.0 has stored such records for unlisted numbers.
    await changeRecords(call, [storeChange({ serial: cryptography.identityOf(bySerial).serial, revokedAt: 1 })]);
    expect(await list()).toEqual(["file revoked", "null revoked"]);
    for (const certificate of [byFile, bySerial]) await addCertificate(call, certificate);
    expect(await list()).toEqual(["file revoked", "serial revoked"]);
  }));

test("the certificate of a host is revoked together with its renewals", () =>
  withCa(async ({ node, call, ca, issue, list }) => {
    const unlisted = await issue("root", 1000, ca, 0, "key-of-root");
    const host = { node: node.id, clusterId: node.clusterId, keyId: "key-of-root" };
    await addCertificate(call, await issue("root", 2000, ca, 0, "key-of-root"), host);
    await addCertificate(call, await issue("other", 2000, ca, 0, "key-of-other"), { ...host, keyId: "key-of-other" });
    await revokeCertificate(call, { certificate: unlisted });
    expect(await list()).toEqual(["other", "root revoked", "root revoked"]);
  }));

test("a CA, a certificate of another CA and other text cannot be revoked", () =>
  withCa(async ({ cryptography, call, ca, issue }) => {
    const foreign = await issue("ada", 1000, await cryptography.newAuthority("other"));
    const reasonOf = async (certificate: string) => (await rejection(revokeCertificate(call, { certificate }))).message;
    expect(await reasonOf(ca.cert)).toContain("test is a CA");
    expect(await reasonOf(foreign)).toContain("has not signed it");
    expect(await reasonOf("text")).toContain("not a certificate");
  }));

test("a full list drops only the revocations that have expired or whose CA has ended", () =>
  withCa(async ({ node, time, cryptography, call, ca, issue }) => {
    const expiring = await issue("expiring", 1000, ca, 0, "key-of-expiring");
    const certificate = cryptography.verify({ cert: expiring, key: "private-key-of-expiring" }, ca.cert);
    await revokeCertificate(call, { certificate: expiring });
    const filler = (_: unknown, at: number) =>
      storeChange({ serial: `F${1e4 + at}`, revokedAt: 1, ca: cryptography.keyIdOf(ca.cert) });
    await changeRecords(call, Array.from({ length: certificatesMax - 1 }, filler));
    const [first, second] = [await issue("first", 9000), await issue("second", 9000)];
    expect((await rejection(revokeCertificate(call, { certificate: first }))).code).toBe("TOO_LARGE");

    time.now += 1001;
    await revokeCertificate(call, { certificate: first });
    expect(revokedIn(node.records).some(({ name }) => name === "expiring")).toBe(false);
    // A connection from before the expiry may still be open.
    expect(call.context.access.revoked.check({ certificate, authorization: null })?.reason).toBe("certificate_revoked");
    expect((await rejection(revokeCertificate(call, { certificate: second }))).code).toBe("TOO_LARGE");

    const next = await cryptography.newAuthority("new");
    await changeRecords(call, [{ name: caRecord, value: JSON.stringify(next) }]);
    await revokeCertificate(call, { certificate: await issue("third", 1000, next) });
    expect(revokedIn(node.records).map(({ name }) => name)).toEqual(["third"]);
  }));

test.each([true, false])("a serial number revokes only a listed certificate (own CA: %p)", (isManaged) =>
  withCa(
    async ({ cryptography, call, ca, issue, list }) => {
      const { serial } = await addCertificate(call, await issue("ada", 1000));
      const others = [await issue("offline", 1000), ca.cert].map((pem) => cryptography.identityOf(pem).serial);
      const typo = serial.slice(0, -1) + (serial.endsWith("1") ? "2" : "1");
      for (const text of [...others, typo, `serial=${typo}`, serial.slice(0, 8), "1", "B1".repeat(20)])
        expect((await rejection(revokeCertificate(call, { serial: text }))).message).toContain("lists no certificate");
      expect(await list()).toEqual(["ada"]);
      await revokeCertificate(call, { serial: String(BigInt(`0x${serial}`)) });
      expect(await list()).toEqual(["ada revoked"]);
    },
    { isManaged },
  ),
);

test("a stored revocation of a number alone does not count while a member uses the certificate", () =>
  withCa(
    async ({ node, call }) => {
      await changeRecords(
        call,
        ["0A", "0B"].map((serial) => storeChange({ serial, revokedAt: 1 })),
      );
      const members = new NodeCertificates(node, () => Promise.resolve({ serial: "0A", issuer: "test" }));
      await members.read();
      const revoked = new RevokedCertificates(node, call.context.clock, members);
      const isRevoked = (serialNumber: string): boolean =>
        revoked.check({
          certificate: { commonName: "n", organizations: [], serialNumber, issuer: "test", isServer: true },
        }) !== null;
      expect(["0A", "0B"].map(isRevoked)).toEqual([false, true]);
    },
    { isManaged: false },
  ));

test("a chain in any order names its client, and a text with several clients changes nothing", () =>
  withCa(async ({ call, ca, issue, list }) => {
    const [ada, bob] = [await issue("ada", 1000), await issue("bob", 1000)];
    for (const send of [addCertificate, (_, certificate) => revokeCertificate(call, { certificate })]) {
      expect((await rejection(send(call, ada + ca.cert + bob))).message).toMatch(/of ada and \w+ of bob/);
      expect((await rejection(send(call, ada + bob.slice(0, 50)))).message).toContain("truncated");
    }
    expect(await list()).toEqual([]);
    for (const certificate of [ca.cert + ada, bob + bob + ca.cert]) await revokeCertificate(call, { certificate });
    expect(await list()).toEqual(["ada revoked", "bob revoked"]);
  }));

test("a negative serial number is stored in the form of each runtime, and listed once", () =>
  withCa(async ({ node, call, list }) => {
    await changeRecords(call, [storeChange({ ...parseSerial("-81").hexadecimal, issuer: "", name: "ada" })]);
    await revokeCertificate(call, { serial: "serial=-81" });
    const names = node.records.list("certificate/").map(({ name }) => name);
    expect(names).toEqual(["certificate/revoked/81-0", "certificate/revoked/FF7F-0"]);
    expect(await list()).toEqual(["ada revoked"]);
  }));

test("a revocation names only the valid certificates of the same user", () =>
  withCa(async ({ time, call, issue }) => {
    const add = async (name: string, lifetimeMs: number) =>
      (await addCertificate(call, await issue(name, lifetimeMs))).serial;
    const [lost, kept] = [
      await add("ada", 9000),
      await add("ada", 9000),
      await add("ada", 1000),
      await add("bob", 9000),
    ];
    time.now += 1001;
    const remainingAfter = async (serial: string) => (await revokeCertificate(call, { serial })).remaining_access;
    expect(await remainingAfter(lost)).toEqual({
      password: false,
      certificates: [kept],
      anonymous: false,
      trusted_issuer: null,
    });
    expect((await remainingAfter(kept)).certificates).toEqual([]);
  }));

test("a revocation says so if clients need no credentials", () =>
  withSingleNode(async ({ service: { context } }) => {
    const call = { context, caller: ownCaller, deadline: context.clock.now() + 60_000 };
    await changeRecords(call, [storeChange({ serial: "01", issuer: "test", name: "ada" })]);
    expect((await revokeCertificate(call, { serial: "01" })).remaining_access.anonymous).toBe(true);
  }));

test("a certificate is reported from 30 days before its expiry to 7 days after it, unless it has a successor", () =>
  withCa(async ({ node, time, call, issue }) => {
    const add = async (name: string, days: number, host?) =>
      (await addCertificate(call, await issue(name, days * dayMs), host)).serial;
    const expiring = async () => (await listCertificates(call)).expiring?.map(({ serial }) => serial) ?? [];
    const [first, twin] = [await add("root", 31), await add("root", 31.1)];
    await add("no such user", 5);
    for (const days of [5, 365]) await add("root", days, { node: node.id, clusterId: node.clusterId, keyId: "host" });
    expect(await expiring()).toEqual([]);
    time.now += 2 * dayMs;
    expect(await expiring()).toEqual([first, twin]);
    const successor = await add("root", 365);
    expect(await expiring()).toEqual([]);
    for (const serial of [successor, twin]) await revokeCertificate(call, { serial });
    expect(await expiring()).toEqual([first]);
    time.now += 35 * dayMs;
    await add("no such user", 5);
    expect(await expiring()).toEqual([first]);
    const { text } = await scrapeMetrics(call, null);
    expect(text).toContain(`\nproa_client_certificate_expiry_time_seconds ${1000 + 31 * 86_400}\n`);
    time.now += 2 * dayMs;
    expect(await expiring()).toEqual([]);
  }));

test("a certificate expires with its CA, and is reported until a week after the rotation", () =>
  withCa(async ({ node, time, cryptography, call, ca, issue }) => {
    const expiring = async () => (await listCertificates(call)).expiring?.map((one) => Date.parse(one.expires_at));
    await addCertificate(call, await issue("root", 365 * dayMs));
    await rotateCa(call, { replace: cryptography.fingerprintOf(ca.cert), overlap_ms: 2 * dayMs });
    const endsAt = time.now + 2 * dayMs;
    expect(await expiring()).toEqual([endsAt]);

    time.now = endsAt;
    await changeRecords(call, adoptionChanges(node, true));
    await finishRotation(call);
    time.now += 6 * dayMs;
    await addCertificate(call, await issue("other", 365 * dayMs, authorityIn(node.records)));
    expect(await expiring()).toEqual([endsAt]);
    time.now += 2 * dayMs;
    expect(await expiring()).toEqual([]);
  }));

test("a certificate of an unknown CA, or one that begins too late, is no successor", () =>
  withCa(
    async ({ time, cryptography, call, ca, issue }) => {
      const expiring = async () => (await listCertificates(call)).expiring.map(({ serial }) => serial);
      const { serial } = await addCertificate(call, await issue("root", 5 * dayMs));
      await addCertificate(call, await issue("root", 365 * dayMs, await cryptography.newAuthority("test")));
      await addCertificate(call, await issue("root", 365 * dayMs, ca, time.now + 6 * dayMs));
      expect(await expiring()).toEqual([serial]);
      await addCertificate(call, await issue("root", 365 * dayMs, ca, time.now + 4 * dayMs));
      expect(await expiring()).toEqual([]);
    },
    { isManaged: false },
  ));

test("with the operator's CA, a revocation fails unless the file leads to a trusted CA", () =>
  withCa(
    async ({ cryptography, call, ca, issue }) => {
      const fails = (certificate: string): Promise<boolean> =>
        revokeCertificate(call, { certificate }).then(
          () => false,
          (error) => String(error).includes("no CA that this node trusts"),
        );
      const other = await cryptography.newAuthority("test");
      const foreign = await issue("bob", 1000, other);
      expect(await fails(await issue("ada", 1000))).toBe(false);
      expect(await fails(foreign + other.cert)).toBe(true);
      expect(await fails(other.cert + foreign + (await cryptography.signAuthority(ca, other.cert)))).toBe(false);
    },
    { isManaged: false },
  ));
