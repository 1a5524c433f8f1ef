/** A virtual cluster with its own CA, whose nodes the tests call with the certificates that a handshake would yield. */
import { initializeCluster } from "../../src/server/managed/initialize.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { Caller, credentialsOf } from "../../src/service/access/caller.ts";
import { issueClientCertificate } from "../../src/service/access/certificate_issue.ts";
import { issuedIn, storeChange } from "../../src/service/access/certificate_records.ts";
import { listCertificates } from "../../src/service/access/certificates.ts";
import { updateContext } from "../../src/service/access/client_context.ts";
import { changeRules } from "../../src/service/access/users.ts";
import { catchUp } from "../../src/service/call.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { rotateCa } from "../../src/service/join/ca_rotation.ts";
import { caRecord, requireAuthority, rotationRecord } from "../../src/service/join/join_records.ts";
import { certificateLifetimeMsDefault, validFor } from "../../src/net/tls/member_certificate.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";

export const lifetimeMs = 20_000;

export function withOwnCa(body: (scene: Awaited<ReturnType<typeof ownCaScene>>) => Promise<void>, options = {}) {
  return inVirtualTime(options, async (scene) => body(await ownCaScene(scene)));
}

async function ownCaScene(scene: Scene) {
  const { world, leader, follower } = scene;
  const cryptography = new SimCryptography(() => world.wallTime());
  const ca = await cryptography.newAuthority("test");
  const callOn = ({ service: { context } } = leader, caller = ownCaller) => ({
    context: { ...context, platform: { ...context.platform, cryptography } },
    caller,
    deadline: context.clock.now() + 10_000,
  });
  await initializeCluster(leader.node, ca, null, callOn().context.platform);
  const addUser = (name: string, secret = new Uint8Array(0)) =>
    changeRules(callOn(), [{ kind: "addUser", name, secret }]);
  await addUser("shop");

  /** The result of a handshake, which lasts for as long as the connection. */
  const presented = (pair) => cryptography.verify(pair, ca.cert + requireAuthority(leader.node.records).cert);
  const callerOf = (certificate, authorization: string | null = null) =>
    new Caller(
      "client",
      credentialsOf({ address: "client", isEncrypted: true, certificate, certificateError: null }, authorization),
    );
  const update = (pair, machine = "web-1", node = follower) =>
    updateContext(callOn(node, callerOf(presented(pair))), { machine });
  const settle = () => Promise.all(scene.cluster.nodes.map((node) => catchUp(callOn(node))));

  /** What any holder of the first CA's key can sign. */
  async function sign(
    commonName: string,
    { key = cryptography.newPrivateKey(), serial = undefined, validity = undefined } = {},
  ) {
    validity ??= validFor(lifetimeMs, new Date(Math.floor(world.wallTime() / 1000) * 1000));
    const request = { kind: "client", subject: { commonName }, validity, serial } as const;
    return { key, cert: await cryptography.signPublicKey(ca, cryptography.publicKeyOf(key), request) };
  }

  return {
    ...scene,
    ...{ cryptography, ca, callOn, addUser, presented, callerOf, update, settle, sign },
    async issue(request = {}, call = callOn()) {
      const key = cryptography.newPrivateKey();
      const wanted = { user: "shop", public_key: cryptography.publicKeyOf(key), lifetime_ms: lifetimeMs, ...request };
      return { key, cert: (await issueClientCertificate(call, wanted)).certificate };
    },
    /** Null if the cluster grants no successor. */
    async renew(pair, machine?: string, node?) {
      const { certificate } = await update(pair, machine, node);
      return certificate === null ? null : { key: pair.key, cert: certificate };
    },
    /** Another key under the number, the name and the validity of `pair`. */
    forge(pair) {
      const { commonName, serialNumber: serial, validFrom, expiresAt } = presented(pair);
      return sign(commonName, { serial, validity: { from: new Date(validFrom), until: new Date(expiresAt) } });
    },
    /** A certificate with a record as 0.7.0 has written it. */
    async listWithoutKey(name = "shop", validMs = certificateLifetimeMsDefault) {
      const pair = await sign(name, {
        validity: validFor(validMs, new Date(Math.floor(world.wallTime() / 1000) * 1000)),
      });
      const { serialNumber: serial, issuer, expiresAt } = presented(pair);
      await changeRecords(callOn(), [
        storeChange({ serial, issuer, name, expiresAt, ca: cryptography.keyIdOf(ca.cert) }),
      ]);
      return pair;
    },
    rotate: (terms = {}) => rotateCa(callOn(), { replace: cryptography.fingerprintOf(ca.cert), ...terms }),
    endRotation() {
      const { cert, key } = requireAuthority(leader.node.records);
      const value = JSON.stringify({ cert, key, unknownTo: [], ended: [cryptography.keyIdOf(ca.cert)] });
      return changeRecords(callOn(), [
        { name: caRecord, value },
        { name: rotationRecord, value: null },
      ]);
    },
    list: () => listCertificates(callOn()),
    issued: () => issuedIn(leader.node.records),
    writes: () => leader.node.records.revision,
  };
}
