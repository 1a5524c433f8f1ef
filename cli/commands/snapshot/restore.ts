/** `proa snapshot restore`: creates the data directory of one node of a new cluster from a backup. */
import { createHash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { configFileOf } from "../../config/config_file.ts";
import type { NodeSettingValues, NodeValues } from "../../config/node_settings.ts";
import { initialMembersOf } from "../../config/initial_members.ts";
import { resolveNode } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { err } from "../../output/output.ts";
import { etcdStartCommand, lockOutEtcd } from "../etcd/data_directory.ts";
import { copyImage, missingSpaces, storeOf, withBackup } from "./contents.ts";
import { readEtcdSnapshot } from "./etcd_snapshot.ts";
import { spaceFileName } from "./metadata.ts";
import { notePausedBackups, withLocalBackup } from "./scheduled.ts";
import type { Store } from "../../../src/store/mod.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteLine } from "../../../src/lib/shell_quote.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import { type EntryId, type GroupId, newMembership, type Membership } from "../../../src/raft/mod.ts";
import { authorityIn } from "../../../src/service/join/join_records.ts";
import {
  createRestoredDirectory,
  type MissingSpace,
  rejectEtcdDirectory,
  type RestoredGroup,
  type SavedSnapshot,
} from "../../../src/storage/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

export interface RestoreRequest extends Partial<NodeSettingValues> {
  readonly file: string;
  readonly token: string;
  /** Whether the new cluster starts with authentication disabled. */
  readonly withoutAuth: boolean;
  readonly bumpRevision: number;
  readonly markCompacted: boolean;
  readonly skipHashCheck: boolean;
  readonly config: string | undefined;
  /** Whether the node will be started with `proa etcd`. */
  readonly isEtcdMember: boolean;
}

/** The state of one space, and the log position at which it was saved. */
interface SavedStore extends EntryId {
  readonly store: Store;
}

/** A backup in memory, after all checks. */
interface LoadedBackup {
  readonly digest: string;
  readonly main: SavedStore;
  readonly others: ReadonlyMap<string, SavedStore>;
  /** The spaces that the backup itself reports as missing. */
  readonly missing: readonly MissingSpace[];
}

export async function restoreSnapshot(
  { file, token, withoutAuth, bumpRevision, markCompacted, skipHashCheck, isEtcdMember, ...typed }: RestoreRequest,
  context: Context,
): Promise<void> {
  const { runtime, output, env } = context;
  const values = resolveNode({ typed, env, file: configFileOf(typed, env) });
  const { id, cluster } = values;
  const membership = membershipOf(values);
  const directory = resolve(values.data);
  for (const path of [file, directory]) rejectEtcdDirectory(path);
  const { digest, main, others, ...loaded } = await withLocalBackup(file, context, (path) =>
    statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
      ? loadDirectory(path)
      : loadFile(path, { skipHashCheck }),
  );
  const missing = missingSpaces(main.store, others, loaded.missing);
  if (output.mode === "table")
    for (const { space, reason } of missing)
      err(`the space ${space} is not in ${file} and is not restored: ${reason}\n`);
  const kept = main.store.spaces.list.flatMap((space) => {
    const saved = others.get(space.name);
    return saved === undefined ? [] : [{ ...space, saved }];
  });
  main.store.replaceSpaces(main.store.spaces.forNewCluster(membership.voters, ({ name }) => others.has(name)));
  if (withoutAuth) main.store.disableAuth();
  for (const { store } of [main, ...others.values()]) {
    store.bumpRevision(bumpRevision);
    if (markCompacted) store.compactAll();
  }
  const changes = [
    ...(withoutAuth ? ["without auth"] : []),
    ...(bumpRevision > 0 ? [`bump ${bumpRevision}`] : []),
    ...(markCompacted ? ["compacted"] : []),
  ];

  const clusterId = clusterIdOf({ digest, cluster, membership, token, changes });
  const restored = (group: GroupId, { store, index, term }: SavedStore): RestoredGroup => ({
    group,
    index,
    term,
    membership,
    copyImage: (append) => {
      copyImage(store, append);
    },
  });
  createRestoredDirectory(
    { runtime, directory },
    {
      owner: { clusterId, cluster, nodeId: id },
      ...restored(0, main),
      others: kept.map((space) => restored(space.id, space.saved)),
    },
  );
  if (isEtcdMember) lockOutEtcd(directory);
  const { revision, keyCount: keys } = main.store;
  const spaces = kept.map(({ name }) => name);
  const unpinned = kept.filter(({ voters }) => voters !== null).map(({ name }) => name);
  if (unpinned.length > 0)
    output.note(`these spaces had voters of their own and now use those of the cluster: ${unpinned.join(", ")}`);
  const summary = `revision ${String(revision)}, ${String(keys)} keys${spaces.length === 0 ? "" : `, and the spaces ${spaces.join(", ")}`}`;
  output.confirmation(
    {
      ...{ directory, node_id: id, cluster, cluster_id: clusterId, revision, index: main.index, keys, spaces },
      ...(missing.length > 0 && { missing }),
      ...(unpinned.length > 0 && { unpinned }),
      ...notePausedBackups(main.store, output),
    },
    `restored ${summary} to ${values.data}, for node ${String(id)} of the new cluster ${clusterId}`,
  );
  noteNextStep(main.store, { ...values, config: typed.config, isEtcdMember }, output);
}

function noteNextStep(
  { rules, records }: Store,
  { data, cert, config, isEtcdMember }: NodeValues & Pick<RestoreRequest, "config" | "isEtcdMember">,
  output: Context["output"],
): void {
  // A cluster that was created with --init has its CA in the backup, and enables TLS by itself.
  if (rules.enabled && cert === undefined && authorityIn(records) === null) {
    const flag = isEtcdMember ? "https URLs" : "--cert";
    output.note(
      `proa: warning: the cluster has users, but a backup holds no TLS settings: without ${flag}, the node serves plain HTTP`,
    );
  }
  const file = config === undefined ? [] : ["--config", config];
  const next = etcdStartCommand(data) ?? quoteLine(["proa", "node", "start", "--data", data, ...file]);
  output.note(`start the node with this command and its other flags: ${next}`);
}

function loadFile(file: string, { skipHashCheck = false } = {}): Promise<LoadedBackup> {
  const load = (saved: SavedSnapshot): SavedStore => ({ ...saved.meta, store: storeOf(saved) });
  return withBackup<LoadedBackup>(file, {
    proa: ({ main, others, missing }, digest) => ({
      digest,
      main: load(main),
      others: new Map([...others].map(([space, saved]) => [space, load(saved)])),
      missing,
    }),
    etcd: (bytes) => {
      const { store, digest } = readEtcdSnapshot(bytes, { skipHashCheck });
      return { digest, main: { store, index: store.appliedIndex, term: 1 }, others: new Map(), missing: [] };
    },
  });
}

/**
 * Loads one file per space. `default.snapshot` may itself hold several spaces; the other files add to or replace them.
 */
async function loadDirectory(directory: string): Promise<LoadedBackup> {
  const first = await loadFile(join(directory, spaceFileName(defaultSpace)));
  const others = new Map(first.others);
  const digests = [first.digest];
  for (const { name } of first.main.store.spaces.list) {
    const file = join(directory, spaceFileName(name));
    if (!existsSync(file)) continue;
    const { main, digest } = await loadFile(file);
    others.set(name, main);
    digests.push(digest);
  }
  return { ...first, others, digest: digests.join() };
}

function membershipOf(values: NodeValues): Membership {
  if (values.join !== undefined) {
    throw new ProaError("USAGE", "Cannot restore with the join setting: a restore creates a new cluster", {
      hint: "omit join, and list all nodes with --servers",
    });
  }
  const { servers, observers } = initialMembersOf(values);
  if (!servers.some(({ id }) => id === values.id)) {
    throw new ProaError("USAGE", `Cannot restore node ${String(values.id)}: the server list does not name it`, {
      hint: "add the node to --servers, or correct --id",
    });
  }
  return newMembership({
    voters: servers.map(({ id }) => id).filter((id) => !observers.includes(id)),
    learners: observers,
    servers: servers.map(({ id, replicate, service }) => ({
      id,
      replicate: formatHostPort(replicate),
      service: formatHostPort(service),
    })),
  });
}

/** Derived from the inputs, so all nodes of one restored cluster compute the same id. */
function clusterIdOf(inputs: {
  readonly digest: string;
  readonly cluster: string;
  readonly membership: Membership;
  readonly token: string;
  /** The options that alter the restored state. Nodes that differ in them must not form one cluster. */
  readonly changes: readonly string[];
}): string {
  const { voters, learners, servers } = inputs.membership;
  const addresses = servers.map(({ id, replicate }) => [id, replicate]);
  const parts = ["restored", inputs.digest, inputs.cluster, inputs.token, voters, learners, addresses];
  const text = JSON.stringify([...parts, ...inputs.changes]);
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
