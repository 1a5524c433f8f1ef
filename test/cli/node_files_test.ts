/** The small files in a data directory, as version 0.2.0 writes them, and the addresses that `node start` accepts. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { nodeSettings } from "../../src/server/node_settings.ts";
import { writeStateFile } from "../../src/storage/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { managedMember } from "../../src/server/managed/pki_directory.ts";
import { startOptionsOf } from "../../src/server/library_options.ts";
import type { StartOptions } from "../../src/server/settings.ts";
import type { NodeSettings } from "../../src/server/settings.ts";
import { unlessFailed } from "../../src/lib/errors.ts";
import { readStartRecord } from "../../src/server/start_record.ts";
import { enforceRecordedSecurity, inheritedSecurity } from "../../src/server/recorded_security.ts";
import { joinCluster } from "../../src/server/join.ts";
import { tokenFileIn } from "../../src/server/token_file.ts";

const clusterId = "0123456789abcdef".repeat(2);
const self = '{"id":2,"replicate":"b:4001","service":"b:5001"}';
const samples = {
  "identity.json": `{"format":2,"cluster_id":"${clusterId}","cluster":"proa","node_id":2,"directory_number":7}`,
  "security.json":
    '{"format":1,"settings":{"tls.cert":"/n.crt","tls.mode":"both","listen_service":"127.0.0.1","transport.kind":"tcp"}}',
  "joining.json": `{"cluster":"proa","cluster_id":"${clusterId}","servers":[${self}]}`,
  "pki/member.json": `{"format":1,"cluster":"proa","clusterId":"${clusterId}","self":${self},"seeds":[],"wantsPromotion":false}`,
};

test("a restart reads the stored membership and inherits security settings", () =>
  inTempDirectory(async (data) => {
    for (const [name, text] of Object.entries(samples)) writeStateFile(join(data, name), text);
    const options = { ...(await startOptionsOf({ id: 2, servers: "2,b:4001", data })), servers: [] };
    const restart = (given: Partial<StartOptions>): NodeSettings => enforceRecordedSecurity({ ...options, ...given });
    expect([managedMember(data)?.self.service, (await joinCluster(restart({}))).joined?.[0]?.id]).toEqual([
      "b:5001",
      2,
    ]);
    const { cert, tlsMode, listenService } = restart({});
    expect([cert, tlsMode, listenService?.host]).toEqual(["/n.crt", "both", "127.0.0.1"]);
    expect([restart({ cert: "/n.crt" }).tlsMode, restart({ forgets: "all" }).cert]).toEqual([undefined, undefined]);
    expect(() => restart({ transport: "udp" })).toThrow("Cannot switch to UDP");
    writeStateFile(join(data, "security.json"), "{");
    expect(() => restart({})).toThrow("is corrupt");
  }));

test("no flipped bit changes the settings or the membership that a start reads", () =>
  inTempDirectory((data) => {
    const security =
      '{"format":1,"settings":{"tls.cert":"/n.crt"},"start":{"version":1,"settings":{"etcd_port":"2379"},"peers":["a:5001"],"checksum":2694067874}}';
    const member = samples["pki/member.json"].replace(/}$/, ',"checksum":3999987228}');
    const files = { ...samples, "security.copy.json": security, "pki/member.json": member };
    for (const [name, text] of Object.entries(files)) writeStateFile(join(data, name), text);
    const readAfterFlips = (name: string, text: string, read: () => unknown): Set<string> =>
      new Set(
        Array.from(text, (_, at) => {
          rmSync(join(data, name)); // ext4 flushes a file that is overwritten
          writeFileSync(
            join(data, name),
            Buffer.from(text).map((byte, index) => byte ^ (index === at ? 1 : 0)),
          );
          return JSON.stringify(unlessFailed(read));
        }),
      );
    const settings = () => [inheritedSecurity({ data, servers: [] }).cert, readStartRecord(data)?.settings];
    expect(readAfterFlips("security.json", security, settings)).toEqual(new Set(['["/n.crt",{"etcd_port":"2379"}]']));
    const intact = JSON.stringify(managedMember(data));
    expect(readAfterFlips("pki/member.json", member, () => managedMember(data))).toEqual(new Set(["null", intact]));
  }));

test("--join and --advertise take hosts without ports", () => {
  const { join: joinSetting, advertise } = nodeSettings;
  expect(joinSetting.type.parse("Host-A, https://b/;c:7 [::1] fd00::1:2")).toEqual([
    "host-a:5001",
    "b:5001",
    "c:7",
    "[::1]:5001",
    "[fd00::1:2]:5001",
  ]);
  const advertised = (text: string): unknown => advertise.type.toml(advertise.type.parse(text));
  expect([" A ", "a:4002", "a,b:443", "::1"].map(advertised)).toEqual([
    "a:4001,a:5001",
    "a:4002,a:5002",
    "a:4001,b:443",
    "[::1]:4001,[::1]:5001",
  ]);
  expect(() => advertised("0.0.0.0")).toThrow("--listen");
});

test("the expiries of tokens are read in format 1, and a truncated file is ignored", () =>
  inTempDirectory(async (data) => {
    const sample = '{"format":1,"tokens":[{"id":"A_ADCZur05pxYJPwcw69TG","expires_at":1798452796102}]}';
    const file = tokenFileIn(data, { log: () => undefined });
    writeStateFile(join(data, "token_expiries.json"), sample);
    expect(file.load()).toEqual(JSON.parse(sample).tokens);
    writeStateFile(join(data, "token_expiries.json"), sample.slice(0, 40));
    expect(file.load()).toEqual([]);
  }));
