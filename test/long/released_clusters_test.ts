/**
 * Two clusters that version 0.3.0 stored open completely: a static one with users and spaces, and one with its own CA,
 * after a rotation and a move. So do two such clusters of 0.5.0. All keys and passwords in the samples are throw-away.
 */
import { describe, expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { Host } from "../e2e/host.ts";
import { faketimeVariables } from "../helpers/faketime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { firstOutput } from "../helpers/first_output.ts";

const obstacle = missing(["faketime", "unshare", "nsenter", "ip", "etcdctl"], { root: true });
const samples = join(import.meta.dirname, "..", "released", "0.3.0");
const sample = (name: string): string => readFileSync(join(samples, name), "utf8").trim();

/** The node certificates have expired by then, but not the CA, the client certificates, the leases or the history. */
const openedAt = Date.parse("2029-01-01T00:00:00Z");

/** The hosts share a network namespace, in which the stored ports are free, and a clock that starts at {@link openedAt}. */
function withArchive(name: string, use: (operator: Host, nodes: readonly Host[]) => Promise<void>): Promise<void> {
  const archive = join(samples, name);
  return inTempDirectory(async (directory) => {
    const network = spawn("unshare", ["--net", "sh", "-c", "ip link set lo up; echo; exec cat"]);
    await firstOutput(network.stdout);
    const hostOf = (home: string): Host => new Host(join(directory, home), ["nsenter", "-n", "-t", `${network.pid}`]);
    const [operator, nodes] = [hostOf("operator"), ["1", "2", "3"].map(hostOf)];
    try {
      const seconds = Math.round((openedAt - Date.now()) / 1000);
      const env = { ...faketimeVariables(), FAKETIME: `${seconds < 0 ? "" : "+"}${seconds}` };
      await operator.ok(`cp '${dirname(archive)}'/* . && chmod 600 * && tar -xzf ${basename(archive)} -C ..`);
      for (const { options } of [operator, ...nodes]) Object.assign(options.env, env);
      await use(operator, nodes);
    } finally {
      await Promise.all(nodes.map((node) => node.kill()));
      network.kill();
    }
  });
}

/** An export without its first line, whose revision a restore may raise. */
function keysOf(text: string): readonly string[] {
  return text.split("\n").slice(1);
}

describe.skipIf(obstacle !== null)(`data written by version 0.3.0${leftOut(obstacle)}`, () => {
  test("the static cluster and its backup have all keys, times, leases, spaces and users", () =>
    withArchive("nodes.tar.gz", async (operator, nodes) => {
      const json = async (line: string) => JSON.parse(await operator.ok(`proa ${line} --json`));
      const expectContents = async (): Promise<void> => {
        expect(await json("space ls")).toMatchObject({ spaces: [{ name: "default" }, {}, {}] });
        expect(await json("user ls")).toMatchObject({
          users: [{ name: "ada", roles: ["app"] }, { name: "bob", roles: [] }, { name: "root" }],
        });
        expect(await json("cluster set")).toMatchObject({ history_age: "3000d" });
        expect(keysOf(await operator.ok("proa kv export"))).toEqual(keysOf(sample("export.jsonl")));
        const team = await operator.ok("PROA_PASSWORD=sample-ada proa kv export --context team");
        expect(keysOf(team)).toEqual(keysOf(sample("export-team.jsonl")));
        await operator.fails("proa get app/key1 --user bob:sample-bob", 8, "bob");
      };
      const servers = "1,127.0.0.1:7701;2,127.0.0.1:7702;3,127.0.0.1:7703";
      const flags = (id: number): string => `--id ${id} --cluster released --data ../n${id} --etcd-port 970${id}`;
      await Promise.all(nodes.map((node, at) => node.start(`proa node start --servers '${servers}' ${flags(at + 1)}`)));
      await operator.ok("mkdir -p .config/proa && mv contexts.json .config/proa");
      await expectContents();
      expect(await json("kv history app/key1")).toMatchObject(JSON.parse(sample("history.json")));
      for (const [time, value] of Object.entries<string>(JSON.parse(sample("times.json"))))
        expect(await operator.ok(`proa get app/key1 --at ${time}`)).toBe(value);
      const leases = await operator.ok(
        "etcdctl --endpoints 127.0.0.1:9701 --user root:sample-root --dial-timeout 30s --command-timeout 30s lease list",
      );
      expect(leases).toContain("found 5 leases");
      expect(leases).toContain(7587869532160000001n.toString(16));
      expect(await operator.ok("proa put new 1")).toBe("ok rev=85");
      await operator.ok("proa put new 1 --space pair");

      await Promise.all(nodes.map((node) => node.kill()));
      await operator.ok("proa backup restore store.snapshot --id 1 --servers 1,127.0.0.1:7701 --data ../restored");
      await nodes[0]?.start("proa node start --data ../restored");
      await expectContents();
      await operator.ok("proa kv import -f export.jsonl --space pair");
    }));

  test("the cluster with its own CA and its encrypted backup accept the connection file, and reject the ended CA", () =>
    withArchive("secure.tar.gz", async (operator, nodes) => {
      const expectContents = async (): Promise<void> => {
        expect(keysOf(await operator.ok("proa kv export --prefix app/"))).toEqual(
          keysOf(sample("export-secure.jsonl")),
        );
        await operator.fails("proa get app/key --cert ended.pem --key ended.pem", 8, "certificate");
      };
      await Promise.all(nodes.map((node, at) => node.start(`proa node start --existing --data ../s${at + 1}`)));
      await operator.ok("proa context import connection.json");
      await expectContents();
      expect(await operator.ok("proa get app/moved -e https://127.0.0.1:8723")).toBe("3");

      await Promise.all(nodes.map((node) => node.wipe()));
      await operator.ok("proa backup restore secure.snapshot.age --identity identity.txt --data ../s4");
      await nodes[0]?.start("proa node start --existing --init --advertise 127.0.0.1:7721 --data ../s4");
      await expectContents();
    }));
});

describe.skipIf(obstacle !== null)(`data written by version 0.5.0${leftOut(obstacle)}`, () => {
  const stored = (name: string): string => sample(`../0.5.0/${name}`);

  test("the static cluster and its backup have all keys, values on disk, authors, claims and the lineage", () =>
    withArchive(`../0.5.0/nodes.tar.gz`, async (operator, nodes) => {
      const json = async (line: string) => JSON.parse(await operator.ok(`proa ${line} --json`));
      const withoutUndo = ({ revisions }) => revisions.map(({ undo: _, ...revision }) => revision);
      const expectContents = async (): Promise<void> => {
        expect(keysOf(await operator.ok("proa kv export"))).toEqual(keysOf(stored("export.jsonl")));
        expect(withoutUndo(await json("kv history --prefix app/by/ --diff"))).toEqual(
          withoutUndo(JSON.parse(stored("authors.json"))),
        );
        expect(await json("node status")).toMatchObject({ lineage: stored("lineage.txt") });
      };
      await Promise.all(
        nodes.map((node, at) => node.start(`proa node start --existing --data ../n${at + 1}`, /serving/)),
      );
      await operator.ok("mkdir -p .config/proa && mv contexts.json .config/proa");
      await expectContents();
      expect(keysOf(await operator.ok("proa kv export --space team"))).toEqual(keysOf(stored("export-team.jsonl")));
      expect(await json("kv history large/replaced")).toMatchObject(JSON.parse(stored("history-large.json")));
      expect(await operator.ok("proa lock nightly --once-per 18250d -- echo ran")).toBe("");
      expect(await operator.ok("proa lock other --once-per 18250d -- echo ran")).toBe("ran");

      await Promise.all(nodes.map((node) => node.kill()));
      await operator.ok("proa backup restore store.snapshot --id 1 --servers 1,127.0.0.1:7701 --data ../restored");
      await nodes[0]?.start("proa node start --data ../restored");
      await expectContents();
    }));

  test("the cluster with its own CA and its encrypted backup keep their authors and their revoked certificates", () =>
    withArchive(`../0.5.0/secure.tar.gz`, async (operator, nodes) => {
      const json = async (line: string) => JSON.parse(await operator.ok(`proa ${line} --json`));
      const revoked = ["revoked", "revoked-later"]; // in the checkpoints, and in the log
      const expectContents = async (): Promise<void> => {
        expect(keysOf(await operator.ok("proa kv export --prefix app/"))).toEqual(
          keysOf(stored("export-secure.jsonl")),
        );
        expect((await json("kv history app/key")).versions).toEqual(JSON.parse(stored("authors-secure.json")).versions);
        for (const name of revoked) await operator.fails(`proa get app/key --context ${name}`, 8, "revoked");
        await operator.fails("proa get app/key --cert ended.pem --key ended.pem", 8, "certificate");
      };
      await Promise.all(nodes.map((node, at) => node.start(`proa node start --existing --data ../s${at + 1}`)));
      for (const name of [...revoked, "connection"])
        await operator.ok(`proa context import ${name}.json --name ${name}`);
      await expectContents();
      expect(await json("cluster set --cert ../s1/pki/root.crt")).toMatchObject({ replace_voter_after: "2h" });
      expect(await json("node status")).toMatchObject({
        level: { agreed: 8 },
        members: { voters: [1, 2, 3], learners: [4] },
      });
      await operator.ok("proa put app/new 1");

      await Promise.all(nodes.map((node) => node.wipe()));
      await operator.ok("proa backup restore secure.snapshot.age --identity identity.txt --data ../s4");
      await nodes[0]?.start("proa node start --existing --init --advertise 127.0.0.1:7721 --data ../s4");
      await expectContents();
    }));
});
