/** The rules by which a start inherits settings, and the stored form of those settings. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { configFileOf } from "../../cli/config/config_file.ts";
import { type NodeSettingValues, settingNames, settingOf } from "../../cli/config/node_settings.ts";
import { combineStarts, lastStartOf } from "../../cli/config/remembered.ts";
import { sourcedSettings, valuesOf } from "../../cli/config/resolve.ts";
import { readStartRecord, type StartRecord } from "../../src/server/start_record.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const data = resolve("/data");
const advertise = settingOf("advertise").option.read(["host-d"]) as NodeSettingValues["advertise"];

async function start(typed: Partial<NodeSettingValues>, last: StartRecord | null, config?: string) {
  const { sources, ...rest } = await combineStarts({ typed, env: {}, file: configFileOf({ config }, {}) }, data, last);
  return { ...rest, values: valuesOf(sourcedSettings(sources)) };
}

test.each(settingNames)("a restart has the same %s, unless the setting applies only once", async (name) => {
  const { option, sample, type, isOneTime } = settingOf(name);
  const given = option.read([[sample].flat().join(";")]);
  const { record } = await start({ [name]: given }, null);
  const { values } = await start({ existing: true }, JSON.parse(JSON.stringify(record)));
  if (isOneTime) expect(record.settings).toEqual({});
  else expect(values[name]).toEqual(type.shape === "path" ? resolve(String(given)) : given);
});

test("a new certificate, a new address and --insecure end the settings that they replace", async () => {
  const { record } = await start({ cert: "/a.crt", tls: "both", allowedHosts: ["kv"], etcdPort: 2379 }, null);
  const restart = (typed: Partial<NodeSettingValues>) => start({ ...typed, existing: true }, record);
  expect(await restart({ cert: "/b.crt" })).toMatchObject({ dropped: "--tls both", values: { etcdPort: 2379 } });
  expect((await restart({ advertise })).dropped).toBe("--allowed-hosts kv");
  expect((await restart({ insecure: true })).inherited).toBe("--etcd-port 2379");
  expect((await start({}, record)).dropped).toBe("--etcd-port 2379"); // security.json keeps the others
});

test("flags still override the remembered file, whose address does not undo a move", () =>
  inTempDirectory(async (directory) => {
    const config = join(directory, "node.toml");
    writeFileSync(config, 'advertise = "host-a"\ndata = "old"\nlog_level = "warn"\netcd_port = 2379');
    const first = await start({ logLevel: "debug" }, null, config);
    const moved = await start({ existing: true, advertise }, first.record);
    const { values } = await start({ existing: true }, moved.record);
    expect([values.advertise, values.data, values.logLevel, values.etcdPort]).toEqual([undefined, data, "debug", 2379]);
  }));

test("a start without the remembered file leaves the record unchanged, so the file applies again when it returns", () =>
  inTempDirectory(async (directory) => {
    const config = join(directory, "node.toml");
    writeFileSync(config, 'advertise = "host-a"\netcd_port = 2379');
    const { record } = await start({ advertise, logLevel: "debug" }, null, config);
    expect(record).toMatchObject({ config, overridden: ["advertise"] });
    rmSync(config);
    const without = await start({ existing: true }, record);
    expect(without).toMatchObject({ missingConfig: config, inherited: "--log-level debug", dropped: "" });
    expect([without.values.etcdPort, without.record]).toEqual([undefined, record]);
  }));

test("naming the remembered file again keeps the flags that override it, and another file reports them as dropped", () =>
  inTempDirectory(async (directory) => {
    const [config, other] = [join(directory, "node.toml"), join(directory, "other.toml")];
    for (const path of [config, other]) writeFileSync(path, 'advertise = "host-a"\netcd_port = 2379');
    const { record } = await start({ etcdPort: 2500, allowedHosts: ["kv"] }, null, config);
    const same = await start({ existing: true }, record, config);
    expect(same).toMatchObject({ dropped: "", values: { etcdPort: 2500, allowedHosts: ["kv"] }, record });
    const replaced = await start({ existing: true }, record, other);
    expect(replaced).toMatchObject({ dropped: "--allowed-hosts kv --etcd-port 2500", values: { etcdPort: 2379 } });
    const movedIntoFile = await start({}, (await start({ etcdPort: 2379 }, null)).record, other);
    expect(movedIntoFile.dropped).toBe("");
  }));

test("a repeated --insecure keeps the settings that were given with it", async () => {
  const { record } = await start({ insecure: true, allowedHosts: ["kv"] }, null);
  const again = await start({ existing: true, insecure: true }, record);
  expect(again).toMatchObject({ dropped: "", values: { allowedHosts: ["kv"] } });
});

test("the record of a start is read in version 1, and is absent from the files of earlier releases", () =>
  inTempDirectory(async (directory) => {
    const identity = `{"format":2,"cluster_id":"${"a".repeat(32)}","cluster":"proa","node_id":2,"directory_number":7}`;
    const sample =
      '{"version":1,"settings":{"etcd_port":"2379","audit.log":"audit.jsonl"},"config":{"no_ui":"true"},' +
      '"overridden":["advertise"],"insecure":true,"has_privileged_port":true,"backup_to":"/backups"}';
    const store = (rest: string): void =>
      writeFileSync(join(directory, "security.json"), `{"format":1,"settings":{}${rest}}`);
    writeFileSync(join(directory, "identity.json"), identity);
    store(`,"start":${sample}`);
    expect((await start({ existing: true }, readStartRecord(directory))).values).toMatchObject({
      etcdPort: 2379,
      auditLog: join(data, "audit.jsonl"),
      noUi: true,
    });
    store("");
    expect(readStartRecord(directory)).toBeNull();
    store(',"start":{"version":2}');
    expect(lastStartOf(directory, { typed: {}, env: {}, file: null })).toBeNull();
    expect(() => lastStartOf(directory, { typed: { existing: true }, env: {}, file: null })).toThrow("newer version");
  }));
