/** Compares generated sequences of starts with a model of the manual's rules for remembered settings. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import * as fc from "fast-check";
import { configFileOf } from "../../cli/config/config_file.ts";
import { combineStarts, lastStartOf } from "../../cli/config/remembered.ts";
import { givenValues } from "../../cli/config/resolve.ts";
import { variableOf } from "../../cli/config/variables.ts";
import { kebabCase } from "../../cli/parser/command.ts";
import { type NodeSettingName, settingNames, settingOf } from "../../src/server/node_settings.ts";
import { inheritedSecurity, securityRecordOf } from "../../src/server/recorded_security.ts";
import { settingsAs } from "../../src/server/setting_options.ts";
import { flagText } from "../../src/server/setting_types.ts";
import { readStartRecord } from "../../src/server/start_record.ts";
import { repeatCommand } from "../helpers/repeat_command.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

type Values = Partial<Record<NodeSettingName, unknown>>;

// The model states the rules itself, so that a wrong column in the table fails the test.
const words = (text: string) => text.split(" ") as NodeSettingName[];
const memberList = words("servers members learners advertise");
const oneTime = [...memberList, ...words("id join data existing cluster init tokenFile learner")];
const ofCertificate = words("key ca tls clientCerts tlsSan certLifetime");
const ofAddress = words("listen listenClient allowedHosts transport");
const security = [...ofCertificate, ...ofAddress, ...words("cert clusterKeyFile auditLog auditWrites insecure")];
const replaces: Partial<Record<NodeSettingName, readonly NodeSettingName[]>> = {
  cert: ofCertificate,
  auditLog: ["auditWrites"],
  servers: [...ofAddress, "mtu"],
  join: [...ofAddress, "mtu"],
  advertise: [...ofAddress, "mtu", "etcdClientUrls", "etcdPeerUrls"],
  transport: ["mtu"],
};

interface Step {
  readonly existing: boolean;
  readonly flags: Values;
  readonly usesVariables: boolean;
  readonly config: string | undefined;
  /** The contents of the named or the remembered file. Null: the remembered file is missing. */
  readonly contents: Values | null;
}

class Model {
  flags: Values = {};
  security: Values = {};
  config: string | undefined;
  isInsecureByFile = false;
  overridden: readonly NodeSettingName[] = [];

  start({ existing, flags, config, contents }: Step) {
    const keepsFile = existing && this.config !== undefined && (config ?? this.config) === this.config;
    const file = ((keepsFile || config !== undefined) && contents) || {};
    const own = { ...(!keepsFile && file), ...flags };
    const surviving = survivors(this.flags, own);
    const kept = pick(surviving, (name) => existing || security.includes(name));
    const isRepeated = (name: NodeSettingName) => JSON.stringify(own[name]) === JSON.stringify(this.flags[name]);
    const lost = pick(this.flags, (name) => !(name in kept || name in flags || isRepeated(name)));
    const dropped = flagNames(lost, !existing && config === undefined && this.config !== undefined);
    const inherited = existing ? kept : {};
    const isMissing = keepsFile && contents === null;

    const earlier = keepsFile ? this.overridden : [];
    const hidden = [...namesOf(flags), ...earlier, ...(flags.servers || flags.advertise ? memberList : [])];
    if (!isMissing) this.overridden = hidden.filter((name) => name in file && oneTime.includes(name));
    const values = { ...pick(file, (name) => !keepsFile || !this.overridden.includes(name)), ...inherited, ...flags };
    const hasFile = (keepsFile || config !== undefined) && !isMissing;
    if (this.isInsecureByFile && hasFile) values.insecure ??= false;
    this.isInsecureByFile = !("insecure" in flags) && (hasFile ? file.insecure === true : this.isInsecureByFile);
    this.flags = pick({ ...inherited, ...flags }, (name) => !oneTime.includes(name) && name !== "insecure");
    this.security = { ...survivors(this.security, values), ...pick(values, (name) => security.includes(name)) };
    this.config = keepsFile ? this.config : config;
    return { values, dropped, inherited: flagNames(inherited, keepsFile && !isMissing), isMissing };
  }
}

function survivors(remembered: Values, given: Values): Values {
  const replaced = namesOf(given).flatMap((name) => (given[name] === false ? [] : (replaces[name] ?? [])));
  return pick(remembered, (name) => !(name in given) && !replaced.includes(name));
}

function namesOf(values: Values): NodeSettingName[] {
  return settingNames.filter((name) => name in values);
}

function pick(values: Values, keeps: (name: NodeSettingName) => boolean): Values {
  const names = namesOf(values).filter(keeps);
  return Object.fromEntries(names.map((name) => [name, values[name]]));
}

function flagNames(values: Values, hasConfig: boolean): string[] {
  const names = namesOf(values).filter((name) => values[name] !== false);
  return [...names, ...(hasConfig ? ["config"] : [])].map((name) => `--${kebabCase(name)}`);
}

function textsOf(name: NodeSettingName, data: string): readonly string[] {
  const { type, sample } = settingOf(name);
  if (type.shape === "switch") return ["true", "false"];
  if (type.shape === "path") return [join(data, name), resolve("/etc", name)];
  if (type.placeholder === "names") return ["a", "a,b"];
  const text = [sample].flat().join(";");
  return type.parse.words ?? [text, text.replace("1", "7")];
}

function stepsIn(data: string): fc.Arbitrary<Step[]> {
  const all = settingNames.filter((name) => name !== "data" && name !== "existing");
  const related = Object.values(replaces).flat();
  const setting = fc
    .oneof(...[all, all, related, namesOf(replaces)].map((names) => fc.constantFrom(...names)))
    .chain((name) => fc.constantFrom(...textsOf(name, data)).map((text) => [name, settingOf(name).type.parse(text)]));
  const values = fc
    .oneof(fc.array(setting, { maxLength: 3 }), fc.array(setting, { maxLength: 30, size: "max" }))
    .map((entries): Values => Object.fromEntries(entries));
  const step = fc
    .record({
      existing: fc.constantFrom(true, true, false),
      flags: values,
      usesVariables: fc.boolean(),
      config: fc.constantFrom(undefined, undefined, undefined, join(data, "a.toml"), join(data, "b.toml")),
      contents: fc.option(values),
    })
    .filter(({ config, contents }) => config === undefined || contents !== null);
  // Independent steps rarely return to a file whose settings a flag has overridden.
  const restarts = fc.tuple(values, fc.array(fc.boolean(), { minLength: 2, maxLength: 4 })).map(([flags, hasFile]) => {
    const otherValueOf = (name: NodeSettingName) => settingOf(name).type.parse(textsOf(name, data)[0]);
    const contents = Object.fromEntries(namesOf(flags).map((name) => [name, otherValueOf(name)]));
    const restart = { existing: true, flags: {}, usesVariables: false, config: undefined };
    const first = { ...restart, existing: false, flags, config: join(data, "a.toml"), contents };
    return [first, ...hasFile.map((exists) => ({ ...restart, contents: exists ? contents : null }))];
  });
  return fc.oneof({ weight: 3, arbitrary: fc.array(step, { minLength: 2, maxLength: 8 }) }, restarts);
}

function writeConfig(path: string, values: Values | null): void {
  rmSync(path, { force: true });
  if (values === null) return;
  const lines = namesOf(values).map((name) => {
    const { key, type } = settingOf(name);
    return `${key} = ${JSON.stringify(type.toml(values[name]))}`;
  });
  writeFileSync(path, lines.join("\n"));
}

function sourcesOf({ existing, flags, usesVariables, config }: Step) {
  const variables = namesOf(flags).map((name) => [variableOf(name), flagText(settingOf(name).type, flags[name])]);
  return {
    typed: { existing, ...(!usesVariables && flags) },
    env: usesVariables ? Object.fromEntries(variables) : {},
    file: configFileOf({ config }, {}),
  };
}

const identity = `{"format":2,"cluster_id":"${"a".repeat(32)}","cluster":"proa","node_id":2,"directory_number":7}`;

test("every sequence of starts inherits and reports the settings that the model expects", () =>
  inTempDirectory(async (data) => {
    const recordPath = join(data, "security.json");
    writeFileSync(join(data, "identity.json"), identity);
    const property = fc.property(stepsIn(data), async (steps) => {
      rmSync(recordPath, { force: true });
      const model = new Model();
      for (const step of steps) {
        const config = step.config ?? model.config;
        if (config !== undefined) writeConfig(config, step.contents);
        const given = sourcesOf(step);
        const last = lastStartOf(data, given);
        const start = await combineStarts(given, data, last);
        const { existing, data: directory, ...values } = givenValues(start.sources);
        if (existing && last !== null) expect(directory).toBe(data);
        expect({
          values,
          dropped: start.dropped.match(/(?<!\S)--\S+/g) ?? [],
          inherited: start.inherited.match(/(?<!\S)--\S+/g) ?? [],
          isMissing: start.missingConfig !== null,
        }).toEqual(model.start(step));

        const options = { servers: [], ...settingsAs("option", values), data };
        const record = securityRecordOf({ ...options, ...inheritedSecurity(options) }, {}, start.record);
        rmSync(recordPath, { force: true }); // ext4 flushes a file that is overwritten
        writeFileSync(recordPath, record);
        expect(inheritedSecurity({ data, servers: [] })).toEqual(settingsAs("option", model.security));
      }
    });
    const numRuns = Number(process.env["FUZZ_RUNS"] ?? 130);
    await fc.assert(property, { seed: firstSeed, numRuns, plugins: [fc.unbiased()] }).catch((cause) => {
      throw new Error(`${repeatCommand({ FUZZ_SEED: firstSeed, FUZZ_RUNS: numRuns })} fails: ${cause}`, { cause });
    });
  }));

test("the security settings of 0.4.0 are recorded again with the same bytes, which a start on a full disk needs", () =>
  inTempDirectory(async (data) => {
    const settings = {
      "tls.cert": resolve("/$NODE/n.crt"),
      "tls.key": resolve("/n.key"),
      "tls.ca": resolve("/ca.crt"),
      "tls.mode": "both",
      "tls.client_certs": "optional",
      "tls.san": "a,b",
      "tls.cert_lifetime": "60000ms",
      "transport.cluster_key_file": resolve("/key"),
      "audit.log": resolve("/audit"),
      "audit.writes": "true",
      listen: "[::]:4001",
      listen_service: "0.0.0.0",
      allowed_hosts: "c,d",
      "transport.kind": "udp",
    };
    const stored = `${JSON.stringify({ format: 1, settings }, null, 2)}\n`;
    writeFileSync(join(data, "identity.json"), identity);
    writeFileSync(join(data, "security.json"), stored);
    expect(securityRecordOf(inheritedSecurity({ data, servers: [] }))).toBe(stored);
  }));

test("the record of a start is read in version 1, and is absent from the files of earlier releases", () =>
  inTempDirectory(async (directory) => {
    const sample =
      '{"version":1,"settings":{"etcd_port":"2379","audit.log":"audit.jsonl"},"config":{"no_ui":"true"},' +
      '"overridden":["advertise"],"insecure":true,"has_privileged_port":true,"backup_to":"/backups"}';
    const store = (rest: string): void =>
      writeFileSync(join(directory, "security.json"), `{"format":1,"settings":{}${rest}}`);
    writeFileSync(join(directory, "identity.json"), identity);
    store(`,"start":${sample}`);
    const given = { typed: { existing: true }, env: {}, file: null };
    const { sources, inherited } = await combineStarts(given, directory, readStartRecord(directory));
    expect(inherited).toMatch(/^--etcd-port 2379 --audit-log .+ --no-ui$/);
    expect(givenValues(sources)).toMatchObject({
      etcdPort: 2379,
      auditLog: join(directory, "audit.jsonl"),
      noUi: true,
    });
    store("");
    expect(readStartRecord(directory)).toBeNull();
    store(',"start":{"version":2}');
    expect(lastStartOf(directory, { typed: {}, env: {}, file: null })).toBeNull();
    expect(() => lastStartOf(directory, given)).toThrow("newer version");
  }));
