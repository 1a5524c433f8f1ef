/** `proa backup restore`: creates the data directory of one node of a new cluster from a backup. */
import { resolve } from "node:path";
import { configFileOf, configFlagOf } from "../../config/config_file.ts";
import type { NodeValues } from "../../../src/server/node_settings.ts";
import { initialMembersOf } from "../../config/initial_members.ts";
import { resolveNode, sourcedSettings } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { err, stdoutIsTerminal } from "../../output/output.ts";
import { carriedOverFields, noteCarriedOver } from "./carried_over.ts";
import { backupAccessOf } from "./scheduled.ts";
import { withEtcdutlFlags } from "../etcd/restore_flags.ts";
import type { RequestOf } from "../index.ts";
import type { Store } from "../../../src/store/mod.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import { newMembership, type Membership } from "../../../src/raft/mod.ts";
import { authorityIn } from "../../../src/service/join/join_records.ts";
import { restoreBackup } from "../../../src/recovery/restore.ts";
import { restartCommand } from "../../../src/host/node_process.ts";
import { serversOf } from "../../../src/server/addresses.ts";
import { securityRecordOf } from "../../../src/server/recorded_security.ts";
import { settingsAs } from "../../../src/server/setting_options.ts";
import { reusedRevisionsWarning } from "../../../src/recovery/fencing.ts";

export async function restoreSnapshot(typed: RequestOf<"backup restore">, context: Context): Promise<void> {
  const flags = withEtcdutlFlags(typed, context.env);
  const { runtime, output, env } = context;
  const { config, isEtcdMember } = flags;
  const sources = { typed: flags, env, file: configFileOf(flags, env) };
  const values = resolveNode(sources);
  const { id } = values;
  const directory = resolve(values.data);
  const request = {
    ...flags,
    ...backupAccessOf(context, flags.identity),
    token: flags.salt,
    id,
    cluster: values.cluster,
    keepsReplicaName: sourcedSettings(sources).get("cluster")?.source === "default",
    membership: membershipOf(values, flags),
    security: isEtcdMember || config === undefined ? undefined : securityRecordOf(settingsAs("option", values)),
  };
  const {
    file,
    store,
    isReplica,
    revision,
    skippedRevisions,
    notes,
    entries = [],
    index: snapshotIndex,
    owner: { clusterId, cluster },
    missing,
    losses,
    spaces: kept,
  } = await restoreBackup({ runtime, directory }, request);
  const keys = store.keyCount;
  const index = snapshotIndex + entries.length;
  const spaces = kept.map(({ name }) => name);
  const unpinned = kept.filter(({ voters }) => voters !== null).map(({ name }) => name);
  const summary = isReplica
    ? `${revision} commands`
    : `revision ${revision}, ${keys} keys${spaces.length === 0 ? "" : `, and the spaces ${spaces.join(", ")}`}`;
  const reportNextStep = (): void =>
    isReplica
      ? output.note(`start your program with this id, these servers and the cluster name ${cluster}`)
      : noteNextStep(store, { ...values, config, isEtcdMember }, output);
  const reportResult = (): void =>
    output.confirmation(
      {
        directory,
        node_id: id,
        cluster,
        cluster_id: clusterId,
        revision,
        index,
        keys,
        spaces,
        ...(!isReplica && { skipped_revisions: skippedRevisions }),
        ...(missing.length > 0 && { missing }),
        ...(losses.length > 0 && { losses }),
        ...(unpinned.length > 0 && { unpinned }),
        ...carriedOverFields(store),
      },
      `restored ${summary} to ${values.data}, for node ${id} of the new cluster ${clusterId}`,
    );
  const reportCaveats = (): void => {
    if (output.mode === "table")
      for (const { space, reason } of missing)
        err(`the space ${space} is not in ${file} and is not restored: ${reason}\n`);
    if (output.mode === "table") for (const loss of losses) err(`proa: warning: ${loss}\n`);
    if (unpinned.length > 0)
      output.note(`these spaces had voters of their own and now use those of the cluster: ${unpinned.join(", ")}`);
    if (!isReplica && skippedRevisions === 0)
      output.note(`proa: warning: ${reusedRevisionsWarning}; --bump-revision 1000000000 prevents that`);
    const { bumpRevision = 0 } = flags;
    if (bumpRevision > 0)
      output.note(`the backup has revision ${revision - bumpRevision}; revision ${revision} includes --bump-revision`);
    for (const note of notes) output.note(note);
    noteCarriedOver(store, clusterId, output);
  };
  // A reader needs the next step first, but scripts may take it from the last line.
  const reports = [reportNextStep, reportResult, reportCaveats];
  for (const report of stdoutIsTerminal() ? reports : reports.toReversed()) report();
}

function noteNextStep(
  { records }: Store,
  { data, config, isEtcdMember }: NodeValues & { readonly config: string | undefined; readonly isEtcdMember: boolean },
  output: Context["output"],
): void {
  const file = isEtcdMember ? "" : configFlagOf(config);
  output.note(`start the node with this command and its other flags: ${restartCommand(data)}${file}`);
  if (authorityIn(records) !== null && config === undefined)
    output.note("for other hosts to join, add --init --advertise HOST, which prints a join token");
}

/** Without a server list, the node is restored alone at its advertised address, and the other hosts join it. */
function membershipOf(values: NodeValues, flags: RequestOf<"backup restore">): Membership {
  const { id, advertise, init, join = [] } = values;
  const { servers, learners } = initialMembersOf(values);
  const usage = (message: string, hint: string): ProaError =>
    new ProaError("USAGE", `Cannot restore node ${id}: ${message}`, { hint });
  if (!servers.some((server) => server.id === id))
    throw usage(
      "the server list does not name it",
      "list all nodes of the new cluster with --servers, or correct --id",
    );
  // Each host has the same file. Restoring on several would create several clusters that trust the same certificates.
  const own = advertise && formatHostPort(advertise.service).toLowerCase();
  if (init === true && join.length > 1 && join[0] !== own && flags.servers === undefined)
    throw usage(
      `only the first host in join, ${join[0] ?? ""}, creates the cluster`,
      "restore there, and start this host with an empty directory; if that host is gone, list this one first",
    );
  return newMembership({
    voters: servers.map((server) => server.id).filter((voter) => !learners.includes(voter)),
    learners,
    servers: serversOf({ id, servers, advertise }),
  });
}
