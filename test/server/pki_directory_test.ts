/** The certificate files of a managed node, on a disk in memory that can fail at each write. */
import { expect, test } from "bun:test";
import { PkiDirectory } from "../../src/server/managed/pki_directory.ts";
import { PkiMaintenance } from "../../src/server/managed/pki_maintenance.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";

const dayMs = 86_400_000;
const lifetimeMs = 100 * dayMs;
const subject = { commonName: "node:1", hosts: ["a"] };
const member = {
  cluster: "proa",
  clusterId: "c",
  self: { id: 1, replicate: "a:1", service: "a:2" },
  seeds: [],
  wantsPromotion: false,
};

async function initialized() {
  const host = { now: 1000 * dayMs, writesLeft: Infinity };
  const texts = new Map<string, string>();
  const change = (apply: () => unknown): void => {
    if (host.writesLeft-- === 0) throw new Error("crash");
    apply();
  };
  const files = {
    exists: (path: string) => texts.has(path),
    read: (path: string) => texts.get(path) ?? null,
    write: (changed: Record<string, string>) =>
      Object.entries(changed).forEach(([path, text]) => change(() => texts.set(path, text))),
    remove: (path: string) => change(() => texts.delete(path)),
  };
  const cryptography = new SimCryptography(() => host.now);
  const pki = new PkiDirectory("data", { files, cryptography, wallTime: () => host.now });
  const ca = await cryptography.newAuthority("old");
  pki.create(member, { "ca.crt": ca.cert, "ca.key": ca.key });
  await pki.renew("node", subject, lifetimeMs);
  const identity = (name: "node" | "root", trusted: string) =>
    cryptography.verify({ cert: pki.read(`${name}.crt`), key: pki.read(`${name}.key`) }, trusted);
  return { host, pki, ca, cryptography, identity };
}

/** Interrupts `work` at each write in turn, and at last not at all. */
async function atEveryCrash(work, check): Promise<void> {
  for (let writes = 0, isComplete = false; !isComplete; writes++) {
    const scene = await initialized();
    const next = await scene.cryptography.newAuthority("new");
    scene.host.writesLeft = writes;
    await work(scene, next).catch((error: Error) => expect(error.message).toBe("crash"));
    isComplete = scene.host.writesLeft >= 0;
    scene.host.writesLeft = Infinity;
    await check(scene, next);
  }
}

test("a certificate is renewed with its key after half its lifetime, or if its names or dates are wrong", async () => {
  for (const [isRenewed, change] of [
    [false, { days: 49 }],
    [true, { days: 51 }],
    [true, { days: 101 }],
    [true, { days: -1, lifetime: 1.5 * lifetimeMs }],
    [true, { lifetime: dayMs }],
    [true, { commonName: "node:2" }],
    ...[[], ["b"], ["a", "b"]].map((hosts) => [true, { hosts }]),
  ]) {
    const { host, pki, ca, identity } = await initialized();
    const { days = 0, lifetime = lifetimeMs, ...names } = change;
    const key = pki.read("node.key");
    host.now += days * dayMs;
    expect([change, await pki.renew("node", { ...subject, ...names }, lifetime)]).toEqual([change, isRenewed]);
    host.now -= 30 * 60_000; // the clock of a peer
    expect([pki.read("node.key"), identity("node", ca.cert)?.isServer]).toEqual([key, true]);
  }
});

test("the certificate of the administrator is not valid for a server, and is replaced if its key does not match", async () => {
  const { pki, ca, cryptography, identity } = await initialized();
  for (let round = 0; round < 2; round++) {
    await pki.renew("root", { commonName: "root" }, lifetimeMs);
    expect(identity("root", ca.cert)?.isServer).toBe(false);
    pki.write("root.key", cryptography.newPrivateKey());
  }
});

test("after a crash at any write of an adoption, the node has a certificate that the old CA verifies", () => {
  const adopt = async ({ pki, ca, cryptography }, next): Promise<void> => {
    pki.adopt({ ...next, previous: { cert: ca.cert, crossCert: await cryptography.signAuthority(ca, next.cert) } });
    await pki.renew("node", subject, lifetimeMs);
  };
  return atEveryCrash(adopt, async (scene, next) => {
    const { pki, ca, cryptography, identity } = scene;
    expect(pki.authority()).not.toBeNull();
    await pki.renew("node", subject, lifetimeMs);
    expect(identity("node", ca.cert)).not.toBeNull();
    await adopt(scene, next);
    expect(new Set(pki.trusted())).toEqual(new Set([ca.cert, next.cert]));
    for (const cert of pki.trusted()) expect(identity("node", cert)).not.toBeNull();
    pki.supersede(ca.cert);
    expect(new Set(pki.memberCas())).toEqual(new Set([next.cert]));
    pki.adopt(next);
    pki.trustOnly([next.cert]);
    await pki.renew("node", subject, lifetimeMs);
    expect(identity("node", ca.cert)).toBeNull();
    expect(pki.history()).toContain(cryptography.fingerprintOf(ca.cert));
  });
});

test("after a crash at any write of a new setup, a member never has the files of another setup", () =>
  atEveryCrash(
    async ({ pki }, next) => pki.create({ ...member, clusterId: "next" }, { "ca.crt": next.cert }),
    ({ pki, ca }, next) => {
      pki.rejectForeignFiles();
      const clusterId = pki.readMember()?.clusterId;
      if (clusterId === undefined) return;
      expect([pki.read("ca.crt"), pki.read("ca.key")]).toEqual(
        clusterId === "next" ? [next.cert, null] : [ca.cert, ca.key],
      );
    },
  ));

test("a setup does not replace certificates that proa has not created", async () => {
  const { pki, ca } = await initialized();
  pki.ports.files.remove(pki.path("README"));
  expect(() => pki.create(member, {})).toThrow("was not created by proa");
  expect(pki.authority()).toEqual(ca);
});

test("during a move, the certificate names the old hosts, the new hosts and the additional names", async () => {
  const { pki, cryptography } = await initialized();
  const moved = { ...member, self: { id: 1, replicate: "c:1", service: "d:2" } };
  const recorded = { id: 1, replicate: "a:1", service: "b:2" };
  await new PkiMaintenance(pki, moved, recorded, { tlsSan: ["e"] }, silentLogger).renewCertificates();
  const { alternativeNames } = cryptography.detailsOf(pki.read("node.crt"));
  for (const name of ["a", "b", "c", "d", "e", "localhost"]) expect(alternativeNames).toContain(`DNS:${name}`);
});

test("a node renews its own certificate and the administrator's after both have expired", async () => {
  const { host, pki, ca, identity } = await initialized();
  const maintenance = new PkiMaintenance(pki, member, member.self, { certLifetime: dayMs }, silentLogger);
  const names = () => [identity("node", ca.cert)?.commonName, identity("root", ca.cert)?.commonName];
  for (let round = 0; round < 2; round++) {
    await maintenance.renewCertificates();
    expect(names()).toEqual(["node:1", "root"]);
    host.now += 2 * dayMs;
    expect(names()).toEqual([undefined, undefined]);
  }
});
