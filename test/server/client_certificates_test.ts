/** The list of client certificates over time: expiry, its limits, and the renewals on a host. */
import { expect, test } from "bun:test";
import { parseSerial } from "../../src/net/tls/serial_number.ts";
import { initializeCluster } from "../../src/server/managed/initialize.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { certificatesMax, issuedIn, revokedIn, storeChange } from "../../src/service/access/certificate_records.ts";
import { addCertificate, listCertificates, revokeCertificate } from "../../src/service/access/certificates.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { caRecord } from "../../src/service/join/join_records.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";

function withCa(body): Promise<void> {
  return withSingleNode(async ({ node, service: { context } }) => {
    const time = { now: 1_000_000 };
    const cryptography = new SimCryptography(() => time.now);
    const platform = { ...context.platform, wallTime: () => time.now, cryptography };
    const call = { context: { ...context, platform }, caller: ownCaller, deadline: context.clock.now() + 60_000 };
    const ca = await cryptography.newAuthority("test");
    await initializeCluster(node, ca, null, platform);
    const issue = (commonName: string, lifetimeMs: number, signer = ca): Promise<string> => {
      const validity = { from: new Date(0), until: new Date(time.now + lifetimeMs) };
      return cryptography.signPublicKey(signer, `key-of-${commonName}`, {
        kind: "client",
        subject: { commonName },
        validity,
      });
    };
    const list = async (): Promise<string[]> =>
      (await listCertificates(call)).map(({ name, revoked_at }) => `${name}${revoked_at ? " revoked" : ""}`).sort();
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
  ["ada", null],
  ["tls/ada.crt", null],
  ["", null],
])("the serial number %j is read as %p", (text, serial) => {
  expect(parseSerial(text)).toBe(serial);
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
    await revokeCertificate(call, { serial: cryptography.identityOf(bySerial).serial });
    expect(await list()).toEqual(["file revoked", "null revoked"]);
    for (const certificate of [byFile, bySerial]) await addCertificate(call, certificate);
    expect(await list()).toEqual(["file revoked", "serial revoked"]);
  }));

test("the certificate of a host is revoked together with its renewals", () =>
  withCa(async ({ node, call, issue, list }) => {
    const unlisted = await issue("root", 1000);
    const host = { node: node.id, clusterId: node.clusterId, keyId: "key-of-root" };
    await addCertificate(call, await issue("root", 2000), host);
    await addCertificate(call, await issue("other", 2000), { ...host, keyId: "key-of-other" });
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
    const expiring = await issue("expiring", 1000);
    const certificate = cryptography.verify({ cert: expiring, key: "private-key-of-expiring" }, ca.cert);
    await revokeCertificate(call, { certificate: expiring });
    const filler = (_: unknown, at: number) =>
      storeChange({ serial: `F${1e4 + at}`, revokedAt: 1, ca: cryptography.keyIdOf(ca.cert) });
    await changeRecords(call, Array.from({ length: certificatesMax - 1 }, filler));
    expect((await rejection(revokeCertificate(call, { serial: "01" }))).code).toBe("TOO_LARGE");

    time.now += 1001;
    await revokeCertificate(call, { serial: "01" });
    expect(revokedIn(node.records).some(({ name }) => name === "expiring")).toBe(false);
    // A connection from before the expiry may still be open.
    expect(call.context.access.revoked.check({ certificate, authorization: null })?.reason).toBe("certificate_revoked");
    expect((await rejection(revokeCertificate(call, { serial: "02" }))).code).toBe("TOO_LARGE");

    await changeRecords(call, [{ name: caRecord, value: JSON.stringify(await cryptography.newAuthority("new")) }]);
    await revokeCertificate(call, { serial: "02" });
    expect(revokedIn(node.records).map(({ serial }) => serial)).toEqual(["02"]);
  }));
