/** `security.json` in a data directory: how the node was last secured, so that a restart never weakens it. */
import { join, resolve } from "node:path";
import { ProaError } from "../../src/lib/errors.ts";
import { isRecord } from "../../src/lib/json.ts";
import { readStateJson, writeStateFile } from "../../src/server/state_files.ts";
import { type NodeSettingName, type NodeValues, settingOf } from "./node_settings.ts";
import type { SourcedValue } from "./resolve.ts";

/** Omitted settings are inherited from the last start, unless a setting in `replacedBy` replaces their group. */
const groups: readonly {
  readonly names: readonly NodeSettingName[];
  readonly replacedBy: readonly NodeSettingName[];
}[] = [
  { names: ["cert", "key", "ca", "tls", "clientCerts", "tlsSan", "certLifetime"], replacedBy: ["cert"] },
  { names: ["clusterKeyFile"], replacedBy: [] },
  { names: ["auditLog", "auditWrites"], replacedBy: ["auditLog"] },
  { names: ["listen", "listenService", "allowedHosts", "transport"], replacedBy: ["servers", "advertise", "join"] },
];

const schema = {
  safeParse: (json: unknown) => ({
    data: isRecord(json) && json["format"] === 1 && isRecord(json["settings"]) ? json["settings"] : undefined,
  }),
};

/** The TLS checks of `proa etcd`, separated by commas. A restart does not inherit them, and must repeat them. */
const protectionsKey = "etcd.protections";

/** Adds the remembered settings to `resolved`. Throws USAGE for a change that would open the peer port. */
export function inheritSettings(data: string, resolved: Map<NodeSettingName, SourcedValue>): void {
  const source = pathIn(data);
  const stored = resolved.get("insecure")?.value === true ? null : readStateJson(source, schema);
  if (stored === null) return;
  const isGiven = (name: NodeSettingName): boolean => (resolved.get(name)?.source ?? "default") !== "default";
  for (const name of groups.flatMap(({ names, replacedBy }) => (replacedBy.some(isGiven) ? [] : names))) {
    const { key, option } = settingOf(name);
    const text = stored[key];
    if (typeof text === "string" && !isGiven(name)) resolved.set(name, { value: option.read([text]), source });
  }
  const hadPeerTls = "tls.cert" in stored && stored["transport.kind"] === "tcp";
  if (hadPeerTls && resolved.get("transport")?.value === "udp" && !resolved.has("clusterKeyFile")) {
    throw new ProaError("USAGE", "Cannot switch to UDP: TLS protected the peer port, and it does not cover UDP", {
      hint: "add --cluster-key-file, or accept an open peer port with --insecure",
    });
  }
}

/** Whether the last start had a node certificate, and the protections that `proa etcd` last recorded. */
export function readSavedTls(data: string): { readonly hasCert: boolean; readonly protections: readonly string[] } {
  const stored = readStateJson(pathIn(data), schema) ?? {};
  const text = stored[protectionsKey];
  return { hasCert: "tls.cert" in stored, protections: typeof text === "string" ? text.split(",") : [] };
}

/** Requires the lock of the data directory. `proa node start` passes no `protections` and keeps the recorded ones. */
export function saveSettings(
  values: NodeValues,
  protections = values.insecure === true ? [] : readSavedTls(values.data).protections,
): void {
  const settings: Record<string, string> = protections.length > 0 ? { [protectionsKey]: protections.join() } : {};
  for (const name of groups.flatMap(({ names }) => names)) {
    if (values[name] === undefined) continue;
    const setting = settingOf(name);
    const text = String(setting.toml(values[name]));
    settings[setting.key] = setting.shape.kind === "path" ? resolve(text) : text;
  }
  writeStateFile(pathIn(values.data), `${JSON.stringify({ format: 1, settings }, null, 2)}\n`);
}

function pathIn(data: string): string {
  return join(data, "security.json");
}
