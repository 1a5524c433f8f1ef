/**
 * Fuzzes every parser against a node that this test starts. `FUZZ_SEED` selects the random input, and `FUZZ_SECONDS`
 * extends each of the two random phases.
 */
import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { connect } from "node:tls";
import { type Random, seededRandom } from "../../../src/lib/random.ts";
import { type ProcessCluster, withCluster } from "../../cluster/process_cluster.ts";
import { freePort } from "../../helpers/free_port.ts";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { firstSeed } from "../../helpers/seeds.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { concat, RawClient } from "../../net/http/wire_bytes.ts";
import { localNode, TestAuthority } from "../../net/tls/certificates.ts";
import { edgeFields, mutated, truncations } from "./mutations.ts";
import { limits, type Sample, samples } from "./samples.ts";

const durationMs = 1000 * Number(process.env["FUZZ_SECONDS"] ?? 0);
const timeoutMs = durationMs + 120_000;
const repeat = repeatCommand({ FUZZ_SEED: firstSeed, FUZZ_SECONDS: durationMs / 1000 });
const batchSize = 50;

test(
  `split, truncated, oversized and mutated requests cause no internal error (${repeat})`,
  async () => {
    const etcd = await freePort();
    await withCluster(
      async (cluster) => {
        const ports = { etcd, service: cluster.portsOf(1).service };
        const damage = async (
          { name, port, input, wrap = concat }: Sample,
          how: (input: Buffer) => readonly Buffer[],
        ): Promise<void> => {
          for (const batch of batchesOf(how(concat(input)))) {
            const clients = await Promise.all(batch.map((bytes) => new RawClient(ports[port]).send(wrap(bytes))));
            await roundTrip(cluster, name);
            for (const { socket } of clients) socket.destroy();
          }
        };
        for (const sample of samples) await splitEverywhere(cluster, ports[sample.port], sample);
        for (const [name, port, size, make, atLimit, pastLimit] of limits) {
          await expectResponse(await new RawClient(ports[port]).send(make(size)), atLimit, `${name} at its limit`);
          await expectResponse(
            await new RawClient(ports[port]).send(make(size + 1)),
            pastLimit,
            `${name} past its limit`,
          );
        }
        for (const sample of samples) await damage(sample, (input) => [...truncations(input), ...edgeFields(input)]);
        await randomRounds(async (random) => {
          for (const sample of samples)
            await damage(sample, (input) => Array.from({ length: batchSize }, () => mutated(input, random)));
        });
        await expectHealthy(cluster);
      },
      1,
      ["--etcd-port", String(etcd)],
    );
  },
  timeoutMs,
);

test(
  `client certificates with empty or corrupt fields cause no internal error (${repeat})`,
  () =>
    inTempDirectory(async (directory) => {
      const authority = await TestAuthority.make();
      const node = await authority.issue("node", localNode);
      const flags = (["ca", "cert", "key"] as const).flatMap((name) => {
        writeFileSync(join(directory, name), node[name], { mode: 0o600 });
        return [`--${name}`, join(directory, name)];
      });
      const client = await authority.issue("node", { commonName: "fuzzed", hosts: ["a.test", "::1", "127.0.0.1"] });
      const der = new X509Certificate(client.cert).raw;
      await withCluster(
        async (cluster) => {
          const { service, replicate } = cluster.portsOf(1);
          const present = (bytes: Buffer, port: number): Promise<boolean> =>
            handshake(port, { ...client, cert: pemOf(bytes) });
          for (const port of [service, replicate])
            expect(await present(withoutSubject(der, "fuzzed"), port)).toBe(true);
          // The node must also close a connection whose client closes directly after a successful handshake.
          for (let i = 0; i < 20; i++) expect(await present(der, service)).toBe(true);
          let presented = 0;
          await randomRounds(async (random) => {
            for (let i = 0; i < 200; i++) {
              const bytes = Buffer.from(der);
              bytes[random.integer(0, der.length - 1)] = random.integer(0, 255);
              if (await present(bytes, i % 4 === 0 ? replicate : service)) presented++;
            }
            await roundTrip(cluster, "certificates");
          });
          expect(presented).toBeGreaterThan(30);
          await expectHealthy(cluster);
        },
        1,
        [...flags, "--tls", "both"],
      );
    }),
  timeoutMs,
);

/** Outer framing is split at every byte. Inner parsers always get whole messages, so one split is enough for them. */
async function splitEverywhere(
  cluster: ProcessCluster,
  port: number,
  { name, input, wrap, expected }: Sample,
): Promise<void> {
  const whole = (wrap ?? concat)(input);
  for (const starts of batchesOf(truncations(whole).slice(wrap === undefined ? 0 : -1))) {
    const begun = await Promise.all(
      starts.map(async (start) => ({ at: start.length, client: await new RawClient(port).send(start) })),
    );
    await roundTrip(cluster, name);
    await Promise.all(
      begun.map(async ({ at, client }) =>
        expectResponse(await client.send(whole.subarray(at)), expected, `${name} split at ${at}`),
      ),
    );
  }
}

async function expectResponse(client: RawClient, expected: string, what: string): Promise<void> {
  const timer = setTimeout(() => client.socket.destroy(), 20_000);
  expect(await client.read(expected), what).toContain(expected);
  clearTimeout(timer);
  client.socket.destroy();
}

/** After two responses the node has accepted the earlier connections and read what they had sent. */
async function roundTrip(cluster: ProcessCluster, after: string): Promise<void> {
  for (let i = 0; i < 2; i++) {
    const client = await new RawClient(cluster.portsOf(1).service).send("GET /livez HTTP/1.1\r\n\r\n");
    await expectResponse(client, " 200 ", `the node after ${after}`);
  }
}

async function expectHealthy(cluster: ProcessCluster): Promise<void> {
  const url = `http://${cluster.endpoint(1)}`;
  expect((await fetch(`${url}/v1/kv/after`, { method: "PUT", body: "fuzzing" })).status).toBe(200);
  const metrics = await (await fetch(`${url}/metrics`)).text();
  expect([...metrics.matchAll(/^proa_internal_errors_total\S* (\d+)/gm)].map(([, count]) => count)).toEqual([
    "0",
    "0",
    "0",
  ]);
}

async function randomRounds(round: (random: Random) => Promise<void>): Promise<void> {
  const random = seededRandom(firstSeed);
  const deadline = performance.now() + durationMs;
  do await round(random);
  while (performance.now() < deadline);
}

function* batchesOf<T>(items: readonly T[]): Generator<readonly T[]> {
  for (let at = 0; at < items.length; at += batchSize) yield items.slice(at, at + batchSize);
}

/** Resolves to false if the client's own TLS library rejects the certificate. */
function handshake(port: number, material: { ca: string; cert: string; key: string }): Promise<boolean> {
  return new Promise<boolean>((resolve) => {
    let isSecure = false;
    const socket = connect({ host: "127.0.0.1", port, ...material }, () => {
      isSecure = true;
      socket.end("GET /v1/kv/a HTTP/1.0\r\n\r\n");
    });
    socket
      .on("error", () => resolve(isSecure))
      .on("close", () => resolve(isSecure))
      .resume();
  }).catch(() => false);
}

function pemOf(der: Buffer): string {
  return `-----BEGIN CERTIFICATE-----\n${der.toString("base64").replace(/.{64}(?=.)/g, "$&\n")}\n-----END CERTIFICATE-----\n`;
}

/** Empties a subject that consists of `commonName`, and shortens the two enclosing sequences. */
function withoutSubject(der: Buffer, commonName: string): Buffer {
  const end = der.indexOf(commonName) + commonName.length;
  const length = commonName.length + 11;
  const bytes = concat(der.subarray(0, end - length - 1), [0], der.subarray(end));
  for (const at of [2, 6]) bytes.writeUInt16BE(bytes.readUInt16BE(at) - length, at);
  return bytes;
}
