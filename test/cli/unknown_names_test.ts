/** A node never ignores a setting that it does not know, whether it comes from a flag, a file or a variable. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { unknownVariableError } from "../../cli/config/variables.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";

const root = join(import.meta.dirname, "../..");

test("a start or a restore with an unknown name fails before it creates the data directory", () =>
  inTempDirectory(async (cwd) => {
    const proa = commandsWith({ cwd });
    writeFileSync(join(cwd, "node.toml"), 'listen_service = "127.0.0.1"\nobservers = "2"');
    const node = "--data n --id 1 --servers 1,127.0.0.1:4001";
    for (const [line, reason] of [
      [`proa node start ${node} --listen-service 127.0.0.1`, "unknown option"],
      [`proa node start ${node} --config node.toml`, /listen_service: unknown key.*observers: unknown key/],
      [`PROA_LISTEN_SERVICE=127.0.0.1 proa node start ${node}`, "PROA_LISTEN_SERVICE: proa has no such variable"],
      [`PROA_OBSERVERS=2 proa backup restore file ${node}`, "PROA_OBSERVERS: proa has no such variable"],
      ["PROA_CLUSTER_KEYFILE=k proa etcd --data-dir n", "a similar one is PROA_CLUSTER_KEY_FILE"],
      ["proa cluster remove 3 --plan", "unknown option"],
    ] as const) {
      const output = await proa(line);
      expect(output).toMatch(reason);
      expect(output).toEndWith("exit 2");
    }
    expect(readdirSync(cwd)).toEqual(["node.toml"]);
    expect(await proa("PROA_OBSERVERS=2 proa config print")).toContain("a start would fail: Cannot use PROA_OBSERVERS");
    expect(await proa("PROA_OBSERVERS=2 proa context ls")).not.toContain("PROA_OBSERVERS");
  }));

test("the error names every unknown variable, and quotes no value", () => {
  const { message, hint } = unknownVariableError({ PROA_PASSWRD: "secret", PROA_DATA_DIR: "n", PROA_ID: "1" });
  expect(message).toBe("Cannot use PROA_DATA_DIR, PROA_PASSWRD: proa has no such variable");
  expect(hint).not.toContain("secret");
});

test("a node accepts empty variables, those of other programs and scripts, and the service links of Kubernetes", () => {
  const links = ["PROA", "PROA_ETCD", "PROA_0"].flatMap((service) =>
    Object.entries({
      ...{ SERVICE_HOST: "10.0.0.1", SERVICE_PORT: "5001", SERVICE_PORT_PEER_UDP: "4001", PORT: "tcp://10.0.0.1:5001" },
      ...{ PORT_5001_TCP: "tcp://10.0.0.1:5001", PORT_5001_TCP_PROTO: "tcp" },
      ...{ PORT_4001_UDP_PORT: "4001", PORT_4001_UDP_ADDR: "10.0.0.1" },
    }).map(([name, value]) => [`${service}_${name}`, value]),
  );
  const others = { PROA_OBSERVERS: "", PROA_UNSET: undefined, PROACTIVE: "1", MY_PROA_URL: "x" };
  const own = ["BIN", "LIB", "PID", "HOME", "DIR", "URL", "PORT", "VERSION", "RELEASE", "E2E_SERVERS"].map((name) => [
    `PROA_${name}`,
    "1",
  ]);
  expect(unknownVariableError({ ...Object.fromEntries([...links, ...own]), ...others })).toBeNull();
});

test("a node accepts every variable that the sources, the deployments and the examples name", () => {
  const files = ["src", "cli", "deploy", "examples"]
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .flatMap((entry) => (entry.isFile() ? join(entry.parentPath, entry.name) : []));
  const names = [...files, join(root, "install.sh")].flatMap(
    (file) => readFileSync(file, "utf8").match(/\bPROA_\w*[A-Z]\b/g) ?? [],
  );
  expect(names).toContain("PROA_LOCK_GUARD");
  expect(unknownVariableError(Object.fromEntries(names.map((name) => [name, "1"])))?.message).toBeUndefined();
});
