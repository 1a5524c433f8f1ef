/** `proa snapshot info`: verifies a backup and lists its contents. */
import type { Context } from "../../context.ts";
import { missingSpaces, storeOf, withBackup } from "./contents.ts";
import { readEtcdSnapshot } from "./etcd_snapshot.ts";
import { sizeText, snapshotFacts } from "./facts.ts";
import { withLocalBackup } from "./scheduled.ts";
import type { Store } from "../../../src/kv/mod.ts";
import { CorruptError } from "../../../src/lib/errors.ts";
import type { BackupFile, FileBytes, SavedSnapshot } from "../../../src/storage/mod.ts";
import { defaultSettings, defaultSpace, settingNames } from "../../../src/wire/mod.ts";

interface Description {
  readonly info: object;
  readonly rows: readonly (readonly [name: string, value: string])[];
}

export async function showSnapshot({ file }: { readonly file: string }, context: Context): Promise<void> {
  await withLocalBackup(file, context, (path, chosen) => showFile(path, chosen, context));
}

async function showFile(path: string, file: string, { output }: Context): Promise<void> {
  const { info, rows } = await withBackup(path, { proa: describeBackup, etcd: describeEtcdSnapshot });
  output.result({ file, ok: true, ...info }, () =>
    rows.map(([name, value]) => (value === "" ? "" : `${name.padEnd(9)} ${value}\n`)).join(""),
  );
}

function describeEtcdSnapshot(file: FileBytes): Description {
  const { store, digest } = readEtcdSnapshot(file);
  const { revision, keyCount: keys, rules } = store;
  const [users, roles] = [[...rules.users.keys()], [...rules.roles.keys()]];
  const info = { format: "etcd", revision, keys, leases: [...store.leases()].length, users, roles, digest };
  return { info, rows: Object.entries(info).map(([name, value]) => [name, [value].flat().join(", ")]) };
}

function describeBackup({ main, others, missing: recorded }: BackupFile, digest: string): Description {
  const store = readableStore(main);
  const info = {
    ...snapshotFacts(main),
    spaces: [[main.facts.space ?? defaultSpace, main] as const, ...others].map(([space, saved]) => ({
      space,
      ...snapshotFacts(saved),
    })),
    missing: store === null ? recorded : missingSpaces(store, others, recorded),
    users: store === null ? null : [...store.rules.users.keys()],
    roles: store === null ? null : [...store.rules.roles.keys()],
    settings: store?.settings ?? null,
    digest,
  };
  const { spaces, missing, users, roles } = info;
  const settings = info.settings ?? defaultSettings;
  const changed = settingNames.filter((name) => settings[name] !== defaultSettings[name]);
  const hasSpaces = missing.length > 0 || spaces.some(({ space }) => space !== defaultSpace);
  const rows: Description["rows"] = [
    ["cluster", `${info.cluster} (${info.cluster_id})`],
    ["saved", `${info.saved_at} by node ${String(info.node_id)}, proa ${info.version}`],
    ["revision", String(info.revision)],
    ["index", `${String(info.index)}, term ${String(info.term)}`],
    ["keys", String(info.keys)],
    ["bytes", String(info.bytes)],
    ...(hasSpaces ? spaces : []).map((one) => ["space", `${one.space}: ${sizeText(one)}`] as const),
    ...missing.map(({ space, reason }) => ["missing", `${space}: ${reason}`] as const),
    ["users", users?.join(", ") ?? "unknown: this build cannot decode the store"],
    ["roles", roles?.join(", ") ?? ""],
    ["settings", changed.map((name) => `${name}=${String(settings[name])}`).join(" ")],
    ["digest", `${info.digest}, verified`],
  ];
  return { info, rows };
}

/** Null if the checksums match but the store cannot be decoded, as with the format of a newer build. */
function readableStore(saved: SavedSnapshot): Store | null {
  try {
    return storeOf(saved);
  } catch (error) {
    if (error instanceof CorruptError) return null;
    throw error;
  }
}
