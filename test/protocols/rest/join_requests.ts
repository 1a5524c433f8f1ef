/** Exercises the routes under `/v1/join` for the OpenAPI test. */
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { expect } from "bun:test";
import { newPrivateKey, publicKeyOf } from "../../../src/net/tls/keys.ts";
import { ByteWriter } from "../../../src/lib/bytes/byte_writer.ts";
import { caRecord, requireAuthority } from "../../../src/service/join/join_records.ts";
import { parseJoinToken, fingerprintOf } from "../../../src/auth/join_token.ts";
import { featureLevels, writeLevel, writeRecordChanges } from "../../../src/wire/mod.ts";
import type { DescribedApi } from "./described_api.ts";
import { issueCertificate, newAuthority } from "../../../src/net/tls/issue.ts";
import { validFor } from "../../../src/net/tls/member_certificate.ts";
import { until } from "../../helpers/until.ts";
import type { TestNode } from "../../cluster/single_node.ts";

const token = "a-pre-shared-token-of-sufficient-length";
export const joinBody = {
  token,
  public_key: publicKeyOf(newPrivateKey()),
  hostname: "",
  transport: "tcp",
  cluster_key: null,
  replicate: { host: "127.0.0.1", port: 11 },
  service: { host: "127.0.0.1", port: 12 },
};

export async function askJoin(api: DescribedApi, { node, url }: TestNode): Promise<void> {
  const ask = async (call: string, status: number, body?: unknown): Promise<void> => {
    expect([call, (await api.ask(url, call, body === undefined ? {} : { body: JSON.stringify(body) })).status]).toEqual(
      [call, status],
    );
  };
  await ask("POST /v1/join/tokens", 400, {});
  const writer = new ByteWriter();
  writeLevel(writer, featureLevels.records);
  writeRecordChanges(writer, [{ name: caRecord, value: JSON.stringify(await newAuthority("test")) }]);
  await new Promise((resolve) => node.write(0, { commands: writer.take(), count: 2, stamp: 0 }, resolve));

  const valid = { ...joinBody, transport: node.status(0).transport.kind };
  await ask("POST /v1/join", 401, valid);
  await ask("POST /v1/join/tokens", 400, { token: "short" });
  await ask("POST /v1/join/tokens", 200, { token, ttl_ms: 60_000 });
  for (const path of ["", "/members", "/tokens"]) await ask(`GET /v1/join${path}`, 200);
  for (const path of ["", "/tokens"]) await ask(`POST /v1/join${path}`, 413, " ".repeat(20_000));
  const unusableKeys = [
    generateKeyPairSync("rsa", { modulusLength: 1024 }),
    generateKeyPairSync("ec", { namedCurve: "secp224r1" }),
    generateKeyPairSync("x25519"),
  ].map(({ publicKey }) => publicKey.export({ type: "spki", format: "pem" }));
  for (const key of ["none", ...unusableKeys]) await ask("POST /v1/join", 400, { ...valid, public_key: key });
  await ask("POST /v1/join", 409, { ...valid, service: { host: "127.0.0.1", port: Number(new URL(url).port) } });
  expect(node.status(0).members.learners).toEqual([]);
  // A repeated request, as after a lost response, replaces the learner that never started.
  await ask("POST /v1/join", 200, valid);
  await until(() => node.status(0).peers.every(({ active }) => !active));
  await ask("POST /v1/join", 200, valid);
  expect(node.status(0).members.learners).toEqual([3]);
  for (const status of [200, 404]) await ask(`DELETE /v1/join/tokens/${parseJoinToken(token).id}`, status);

  const { cert } = requireAuthority(node.records);
  const request = { kind: "client", subject: { commonName: "root" }, validity: validFor(60_000) } as const;
  const { cert: certificate } = await issueCertificate(requireAuthority(node.records), request);
  await ask("POST /v1/members", 200, { remove: 3 });
  for (const call of ["POST /v1/certificates", "POST /v1/certificates/revocations"]) {
    await ask(call, 400, { certificate: "none" });
    await ask(call, 413, " ".repeat(20_000));
    await ask(call, 200, { certificate });
    await ask("GET /v1/certificates", 200);
  }
  await ask("POST /v1/certificates/revocations", 400, { serial: "serial=0A" });
  await ask("POST /v1/certificates/revocations", 200, { serial: new X509Certificate(certificate).serialNumber });
  await ask("GET /v1/certificates", 200);
  const wanted = { user: "ada", public_key: joinBody.public_key };
  for (const key of ["none", ...unusableKeys])
    await ask("POST /v1/certificates/issued", 400, { ...wanted, public_key: key });
  await ask("POST /v1/certificates/issued", 200, { ...wanted, lifetime_ms: 60_000, renewable: false });
  await ask("POST /v1/context", 400, { machine: "" });
  await ask("POST /v1/context", 200, { machine: "web-1" });
  for (const call of ["POST /v1/certificates/issued", "POST /v1/context"]) await ask(call, 413, " ".repeat(20_000));
  await ask("POST /v1/ca/rotation", 400, { replace: "short" });
  await ask("POST /v1/ca/rotation", 413, " ".repeat(100_000));
  await ask("POST /v1/ca/rotation", 200, { replace: "0".repeat(64) }); // a CA that has ended already
  expect(requireAuthority(node.records).cert).toBe(cert);
  await ask("POST /v1/ca/rotation", 200, { replace: fingerprintOf(cert), overlap_ms: 60_000, force: false });
  await ask("GET /v1/ca", 200);
  expect(requireAuthority(node.records).previous?.cert).toBe(cert);
}

export async function askJoinWithoutLeader(api: DescribedApi, url: string): Promise<void> {
  const headers = { "x-proa-timeout-ms": "60" };
  for (const call of [
    "GET /v1/join",
    "GET /v1/join/tokens",
    "DELETE /v1/join/tokens/a",
    "GET /v1/ca",
    "GET /v1/certificates",
  ])
    await api.ask(url, call, { headers });
  await api.ask(url, "POST /v1/join", { headers, body: JSON.stringify(joinBody) });
  for (const call of ["POST /v1/join/tokens", "POST /v1/context"]) await api.ask(url, call, { headers, body: "{}" });
  await api.ask(url, "POST /v1/certificates/issued", { headers, body: '{"user":"ada","public_key":""}' });
  for (const call of ["POST /v1/certificates", "POST /v1/certificates/revocations"])
    await api.ask(url, call, { headers, body: '{"certificate":""}' });
  await api.ask(url, "POST /v1/ca/rotation", { headers, body: JSON.stringify({ replace: "0".repeat(64) }) });
}
