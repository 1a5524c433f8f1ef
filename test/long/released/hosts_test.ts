/**
 * Samples whose nodes need their stored addresses: clusters with their own CA, remembered settings, and `proa etcd`.
 * The nodes are processes, and start as an operator would start them.
 */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { floorLevel } from "../../../src/wire/level.ts";
import { Host } from "../../e2e/host.ts";
import { runsAllSetups } from "../../helpers/all_setups.ts";
import { spawn } from "../../helpers/child_process.ts";
import { faketimeVariables } from "../../helpers/faketime.ts";
import { firstOutput } from "../../helpers/first_output.ts";
import {
  exportedKeys,
  isSince,
  releasesSince,
  type SampledRelease,
  sampleJson,
  samplePath,
  sampleText,
} from "../../helpers/samples.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { leftOut, missing } from "../../helpers/tools.ts";
import { until } from "../../helpers/until.ts";

const obstacle = missing(["faketime", "unshare", "nsenter", "ip", "etcdctl"], { root: true });

/** The node certificates have expired by then, but not the CA, the client certificates, the leases or the history. */
const openedAt = Date.parse("2029-01-01T00:00:00Z");
const etcdctl = "etcdctl --dial-timeout 30s --command-timeout 30s";

type Body = (operator: Host, nodes: readonly Host[]) => Promise<void>;

/**
 * The hosts share a network namespace, in which the stored ports are free, and a clock that starts at {@link openedAt}.
 * The operator's home has the files of the release, and its parent has the directories in `archive`.
 */
function withArchive(release: SampledRelease, archive: string, body: Body): Promise<void> {
  return inTempDirectory(async (directory) => {
    const network = spawn("unshare", ["--net", "sh", "-c", "ip link set lo up; echo; exec cat"]);
    await firstOutput(network.stdout);
    const hostOf = (home: string): Host => new Host(join(directory, home), ["nsenter", "-n", "-t", `${network.pid}`]);
    const [operator, nodes] = [hostOf("operator"), ["1", "2", "3", "4"].map(hostOf)];
    try {
      const seconds = Math.round((openedAt - Date.now()) / 1000);
      const env = { ...faketimeVariables(), FAKETIME: `${seconds < 0 ? "" : "+"}${seconds}` };
      await operator.ok(`cp '${samplePath(release)}'/* . && chmod 600 * && tar -xzf ${archive} -C ..`);
      for (const { options } of [operator, ...nodes]) Object.assign(options.env, env);
      await body(operator, nodes);
    } finally {
      await Promise.all(nodes.map((node) => node.kill()));
      network.kill();
    }
  });
}

async function json(operator: Host, line: string) {
  return JSON.parse(await operator.ok(`proa ${line} --json`));
}

/** Waits until the nodes have reached the floor by themselves, and have the same state. `flags` select each node. */
async function untilEqualAtFloor(operator: Host, flags: readonly string[]): Promise<void> {
  await until("the nodes are equal at the floor", async () => {
    const statuses = await Promise.all(flags.map((each) => json(operator, `node status ${each}`)));
    return statuses.every(
      ({ level, state_hash }) => level.agreed >= floorLevel && state_hash === statuses[0].state_hash,
    );
  });
}

/** The release check opens the sample of every release since `first`. Other runs open the newest and those in `always`. */
function everyOrSome(first: SampledRelease, always: readonly SampledRelease[]): SampledRelease[] {
  return releasesSince(first).filter(
    (release, at, all) => runsAllSetups || always.includes(release) || at === all.length - 1,
  );
}

const secureNode = (id: number): string => `-e https://127.0.0.1:872${id}`;

/** The flags for the CA and the certificate of `root`, which a node renews in its directory. */
const asRoot = (data: string): string =>
  `--ca ../${data}/pki/ca.crt --cert ../${data}/pki/root.crt --key ../${data}/pki/root.key`;

async function expectSecureContents(operator: Host, release: SampledRelease, root: string): Promise<void> {
  const stored = (name: string) => sampleJson(`${release}/${name}`);
  // 0.2.0 has no connection files.
  const keys = await operator.ok(`proa kv export --prefix app/ ${isSince(release, "0.3.0") ? "" : root}`);
  expect(exportedKeys(keys)).toEqual(exportedKeys(sampleText(`${release}/export-secure.jsonl`)));
  expect(await json(operator, `space ls ${root}`)).toMatchObject({ spaces: [{ name: "default" }, { name: "team" }] });
  if (!isSince(release, "0.3.0")) return;
  await operator.fails("proa get app/key --cert ended.pem --key ended.pem", 8, "certificate");
  if (!isSince(release, "0.5.0")) return;
  expect((await json(operator, "kv history app/key")).versions).toEqual(stored("authors-secure.json").versions);
  expect((await json(operator, "node status")).lineage).toBe(sampleText(`${release}/lineage-secure.txt`));
  for (const name of revoked) await operator.fails(`proa get app/key --context ${name}`, 8, "revoked");
  const { certificates } = await json(operator, `cert ls ${root}`);
  expect(certificates.filter(({ name }) => name === "ada")).toMatchObject(stored("certificates.json"));
  if (!isSince(release, "0.6.0")) return;
  await operator.fails("proa get app/key --cert negative.pem --key negative.pem", 8, "revoked");
}

/** The first revocation is in the checkpoints, and the second in the log. */
const revoked = ["revoked", "revoked-later"];

describe.skipIf(obstacle !== null)(`samples on their stored addresses${leftOut(obstacle)}`, () => {
  test.each(everyOrSome("0.2.0", ["0.2.0", "0.3.0"]))(
    "the cluster of %s with its own CA and its backup open whole",
    (release) =>
      withArchive(release, "secure.tar.gz", async (operator, nodes) => {
        const hasSpare = isSince(release, "0.5.0");
        const directories = ["s1", "s2", "s3", ...(hasSpare ? ["spare"] : [])];
        await Promise.all(
          directories.map((data, at) => nodes[at].start(`proa node start --existing --data ../${data}`)),
        );
        const connections = [...(hasSpare ? revoked : []), ...(isSince(release, "0.3.0") ? ["connection"] : [])];
        for (const name of connections) await operator.ok(`proa context import ${name}.json --name ${name}`);
        await untilEqualAtFloor(
          operator,
          directories.map((data, at) => `${secureNode(at + 1)} ${asRoot(data)}`),
        );
        const root = `${secureNode(1)} ${asRoot("s1")}`;
        await expectSecureContents(operator, release, root);
        if (hasSpare) {
          expect(await json(operator, `cluster set ${root}`)).toMatchObject({ replace_voter_after: "2h" });
          expect((await json(operator, "node status")).members).toMatchObject({ voters: [1, 2, 3], learners: [4] });
        }
        await operator.ok(`proa put app/new 1 ${root}`);

        await Promise.all(nodes.map((node) => node.wipe()));
        const backup = isSince(release, "0.3.0") ? "secure.snapshot.age --identity identity.txt" : "secure.snapshot";
        await operator.ok(`proa backup restore ${backup} --data ../s4`);
        await nodes[0].start("proa node start --existing --init --advertise 127.0.0.1:7721 --data ../s4");
        const restored = `${secureNode(1)} ${asRoot("s4")}`;
        await untilEqualAtFloor(operator, [restored]);
        await expectSecureContents(operator, release, restored);
      }),
  );

  test.each(releasesSince("0.6.0"))("a spare that %s has recovered keeps its identity and its keys", (release) =>
    withArchive(release, "recovered.tar.gz", async (operator, [node]) => {
      await node.start("proa node start --existing --data ../recovered");
      const root = `${secureNode(4)} ${asRoot("recovered")}`;
      await untilEqualAtFloor(operator, [root]);
      expect(await json(operator, `node status ${root}`)).toMatchObject(sampleJson(`${release}/recovered.json`));
      expect(exportedKeys(await operator.ok(`proa kv export --prefix app/ ${root}`))).toEqual(
        exportedKeys(sampleText(`${release}/export-secure.jsonl`)),
      );
    }),
  );

  test.each(everyOrSome("0.4.0", ["0.4.0"]))("the nodes of %s start with their remembered settings", (release) =>
    withArchive(release, "nodes.tar.gz", async (operator, nodes) => {
      if (isSince(release, "0.6.0")) await operator.ok("rm ../n2/security.json && sed -i s/4s/5s/ ../n3/security.json"); // both start from the copy
      const start = (id: number) =>
        nodes[id - 1].start(
          `proa node start --existing --data ../n${id} ${id === 1 ? "--etcd-space team" : ""}`,
          /^{.*serving/m,
        );
      await Promise.all([1, 2, 3].map(start));
      await operator.ok("mkdir -p .config/proa && mv contexts.json .config/proa");
      const endpoints = [1, 2, 3].map((id) => `-e 127.0.0.1:870${id} --user root:sample-root`);
      if (isSince(release, "0.5.0"))
        for (const { id, scrubbed_at } of (await json(operator, "cluster status")).nodes)
          expect(Date.parse(scrubbed_at)).toBeGreaterThanOrEqual(Date.parse(sampleJson(`${release}/scrubs.json`)[id]));
      await untilEqualAtFloor(operator, endpoints);
      expect(await operator.ok("cat ../n3/security.json")).toContain('"4s"');
      const team = await operator.ok("PROA_PASSWORD=sample-ada proa kv export --context team");
      expect(exportedKeys(team)).toEqual(exportedKeys(sampleText(`${release}/export-team.jsonl`)));
      // The configuration file in each directory sets the etcd port.
      const leases = await operator.ok(`${etcdctl} --endpoints 127.0.0.1:9702 --user root:sample-root lease list`);
      expect(leases).toContain(7587869532160000001n.toString(16));
      // A client of etcd has compacted `team` at this revision.
      if (isSince(release, "0.5.0"))
        await operator.fails(`${etcdctl} --endpoints 127.0.0.1:9701 --user root:sample-root compact 1`, 1, "compacted");
    }),
  );

  test("the members of proa etcd 0.2.0 keep their keys, their names and their service ports", () =>
    withArchive("0.2.0", "etcd.tar.gz", async (operator, nodes) => {
      const ids = [1, 2, 3];
      const url = (id: number, port: number): string => `http://127.0.0.${id}:${port}`;
      const flagsOf = (id: number): string =>
        `--name m${id} --data-dir ../m${id} --initial-cluster ${ids.map((each) => `m${each}=${url(each, 2380)}`)} ` +
        `--initial-advertise-peer-urls ${url(id, 2380)} --listen-peer-urls ${url(id, 2380)} ` +
        `--advertise-client-urls ${url(id, 2379)} --listen-client-urls ${url(id, 2379)}`;
      // The comment sign drops the flag that a host adds for a node.
      await Promise.all(ids.map((id) => nodes[id - 1].start(`proa etcd ${flagsOf(id)} #`, "ready to serve")));
      await untilEqualAtFloor(
        operator,
        ids.map((id) => `-e 127.0.0.${id}:3380`),
      );
      for (const id of ids) {
        const read = async (line: string) =>
          JSON.parse(await operator.ok(`${etcdctl} --endpoints ${url(id, 2379)} ${line} -w json`));
        expect((await read("get --prefix ''")).kvs).toEqual(sampleJson("0.2.0/etcd-keys.json").kvs);
        expect((await read("member list")).members).toEqual(sampleJson("0.2.0/etcd-members.json").members);
      }
      await operator.fails(`${etcdctl} get key1 --rev 4`, 1, "compacted");
      await operator.ok(`${etcdctl} put new 1`);
    }));
});
