/** `proa backup`: saves, verifies and restores backups. */
import { command, flag, option, optional, optionOr, required } from "../../parser/command.ts";
import { nodeSettingFlags } from "../../config/setting_flags.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { choice, integer, text, list } from "../../parser/values.ts";

/** A line break joins the occurrences, so that a comment at the end of one does not hide the next. */
const recipientTexts = Object.assign((value: string) => [value], { separator: "\n" });

const identity = option(
  "file",
  list("\n", pathText),
  "the secret key for an encrypted backup, as age-keygen writes it; - is stdin",
);

const backupFile = required(
  text,
  "a backup of proa or a snapshot of etcd 3.4 to 3.7, also compressed with gzip or zstd; - is stdin",
);

const save = command({
  path: ["backup", "save"],
  connects: ({ data, config }) => (data ?? config) === undefined,
  readsConnection: ["clusterId"],
  inSpace: true,
  summary: "Save a backup of the whole cluster to a file",
  description:
    "The file holds all spaces, users and settings, with every write that was acknowledged before the call. With --space it holds that space only; PROA_SPACE and the space of a context have no effect. " +
    "A space that is unavailable is named, the others are saved, and the command exits with 3. " +
    "FILE is replaced only after all data has arrived, matches its digest and is on disk. An existing FILE must be empty or a backup of this cluster, and is kept as FILE.old unless the new backup covers it. " +
    "A pipe or a device is written to directly: check the exit status before you trust the output. " +
    "--timeout limits the wait for each space and each pause, not the whole transfer. Use --consistency stale if the cluster has lost its majority. " +
    "--data reads the newest snapshot and the whole log of a stopped node, and reports how much of it is known to be committed. " +
    "With --data, the command exits with 5 if the node did not host every space, and with 9 if corrupt entries were left out.",
  args: { file: required(text, "a file, a pipe or a device; - is stdout") },
  options: {
    consistency: optionOr(
      "level",
      choice("linearizable", "stale"),
      "linearizable",
      "linearizable: includes every acknowledged write; stale: the local state of the first node that responds",
    ),
    data: option("directory", pathText, "read the data directory of a stopped node instead of contacting the cluster"),
    config: option("file", text, "like --data, with the directory from the file that the node is started with"),
    all: flag("save each space to its own file in the directory FILE"),
    recipient: option(
      "keys",
      recipientTexts,
      "encrypt to these public keys of age, as a list or the text of a recipients file, or none",
      {
        defaultText: "the cluster's setting backup_recipients",
      },
    ),
  },
  timeLimit: "step",
  examples: [
    { command: "proa backup save backup.snapshot", description: "to a file" },
    { command: "proa backup save - | gzip > backup.gz", description: "through a pipe" },
    {
      command: "proa backup save rescued.snapshot --consistency stale -e 127.0.0.1:5002",
      description: "from a surviving node after quorum loss",
    },
    {
      command: "proa backup save rescued.snapshot --data ./n2",
      description: "from the disk of a stopped node, including uncommitted entries",
    },
    {
      command: "proa backup save --all backup/",
      description: "backup/default.snapshot, and one for each other space",
    },
    { command: "curl -OJ http://127.0.0.1:5001/v1/snapshot", description: "the same file by HTTP" },
  ],
});

const info = command({
  path: ["backup", "info"],
  connects: false,
  summary: "Verify a backup and list its spaces, users and settings",
  description:
    "Verifies every checksum and the digest. If the file is corrupt or truncated, reports the position and exits " +
    "with 9. FILE may also be a directory that save --all wrote. --timeout limits each pause of a pipe or a download.",
  timeLimit: "step",
  args: { file: backupFile },
  options: { identity },
  examples: [
    { command: "proa backup info backup.snapshot", description: "verify a file" },
    { command: "proa backup info /mnt/backups --identity identity.txt", description: "the newest encrypted backup" },
    { command: "proa backup info backup.snapshot --json | jq .revision", description: "for a script" },
  ],
});

const { id, servers, members, learners, data, cluster } = nodeSettingFlags;

const restore = command({
  path: ["backup", "restore"],
  connects: false,
  summary: "Restore a backup into the data directory of a new node",
  description:
    "For a cluster that was created with --init, restore on one host only, and start that node with: proa node start --existing --init --advertise HOST. " +
    "The other hosts then join with the printed token, and copy the data. Each data directory must be empty or missing. " +
    "Afterwards, proa doctor lists what remains to do, such as resuming the scheduled backups. " +
    "Static: If the nodes are started with --servers instead, restore once for each node, with the same file and server list, and then start the nodes with --existing. " +
    "Use a different --salt to restore the same file for the same servers again, or both clusters get the same id and accept each other's nodes. " +
    "Contents: A restore creates a new cluster with all spaces, their keys, history and leases, and the users and cluster settings. It reports spaces that are missing from the backup. " +
    "Source: FILE may also be a directory that save --all wrote, an S3 address, or the value of backup_to, which stands for its newest backup if all its backups belong to one cluster. " +
    "--timeout limits each pause of a pipe or a download.",
  timeLimit: "step",
  args: { file: backupFile },
  options: {
    id,
    servers,
    members,
    learners,
    data,
    cluster,
    identity,
    salt: optionOr(
      "text",
      text,
      "",
      "distinguishes clusters restored from the same file; must be the same on all nodes",
    ),
    name: option("name", text, "as in etcdutl: the name of this member, instead of --id"),
    initialCluster: option("members", text, "as in etcdutl: NAME=URL of each member, instead of --servers"),
    initialAdvertisePeerUrls: option("urls", text, "as in etcdutl: the peer URLs of this member"),
    initialClusterToken: option("text", text, "as in etcdutl, instead of --salt"),
    dataDir: option("directory", pathText, "as in etcdutl, instead of --data", { defaultText: "NAME.etcd" }),
    withoutAuth: flag("disable authentication, for a lost root password; users and roles are kept"),
    bumpRevision: option(
      "count",
      integer(0, 2 ** 50),
      "skip at least this many revisions in every space; 0 skips none",
      {
        defaultText:
          "skip to the time in microseconds, so that fencing tokens keep rising; 0 for a snapshot of etcd or with etcdutl's flags",
      },
    ),
    markCompacted: flag("compact all history, so that watchers from before the restore must list the keys again"),
    skipHashCheck: flag(
      "accept an etcd database without a valid checksum, such as member/snap/db; backups of proa are always verified",
    ),
    config: option("file", text, "a file with the settings of the node, see proa help config", {
      defaultText: "$PROA_CONFIG",
    }),
  },
  examples: [
    {
      command: "proa backup restore backup.snapshot",
      description: "on one host; then proa node start --existing --init --advertise HOST, and join the other hosts",
    },
    {
      command:
        "proa backup restore backup.snapshot --id 1 --servers '1,127.0.0.1:4001;2,127.0.0.1:4002;3,127.0.0.1:4003' --data ./n1",
      description:
        "the first node of a static cluster; the same for 2 and 3, then proa node start --existing with the same flags",
    },
    {
      command: "proa backup restore /mnt/backups/proa --identity identity.txt",
      description: "the newest scheduled backup, which is encrypted",
    },
    {
      command: "proa backup restore backup.snapshot --id 1 --servers '1,127.0.0.1:4001' --data ./n1",
      description: "a cluster of one node, to look into a backup",
    },
    {
      command: "proa backup restore etcd.db --config node.toml --bump-revision 1000000000 --mark-compacted",
      description: "from a backup of etcd, and invalidate the caches of clients such as Kubernetes",
    },
    {
      command:
        "proa backup restore etcd.db --name a --initial-cluster a=https://10.0.0.1:2380 --data-dir /var/lib/etcd",
      description: "for a member that is started with proa etcd",
    },
    {
      command: "proa backup restore backup.snapshot --config node.toml",
      description: "with the file that the node is started with",
    },
  ],
});

const status = command({
  path: ["backup", "status"],
  readsOnly: true,
  summary: "Show the backup schedule and the result of its last run",
  description:
    "Schedule backups with proa cluster set backup_to=ADDRESS backup_recipients=PUBLIC_KEY. To verify a file, use proa backup info.",
  examples: [
    { command: "proa backup status", description: "the last backup and the last error" },
    { command: "proa backup status --json | jq .age_ms", description: "for a script" },
  ],
});

const ls = command({
  path: ["backup", "ls"],
  connects: ({ address }) => address === undefined,
  readsOnly: true,
  asksPassword: ({ address }) => address === undefined,
  summary: "List the scheduled backups in a directory or an S3 bucket",
  description:
    "With an address, it needs no running cluster. backup info and backup restore accept the same address, and use its newest backup. " +
    "This command reads the target itself, and finds S3 credentials as the AWS CLI does.",
  args: {
    address: optional(
      text,
      "a directory, or s3://BUCKET/PREFIX with optional ?endpoint=URL&region=NAME; default: the cluster's backup_to",
    ),
  },
  timeLimit: "step",
  examples: [
    { command: "proa backup ls", description: "the backups of this cluster, oldest first" },
    { command: "proa backup ls /mnt/backups", description: "without a cluster" },
    { command: "proa backup ls s3://backups/prod --json", description: "with the address of each file" },
  ],
});

export const backupCommands = [save, ls, info, restore, status] as const;
