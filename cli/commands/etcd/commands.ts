/** `proa etcd`: a node that is configured like an etcd server. */
import { command, rest } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

const etcd = command({
  path: ["etcd"],
  connects: false,
  runsNode: true,
  queuesOutput: true,
  asksPassword: ({ flags }) => /initial-cluster-state[=,]existing/.test(String(flags)),
  summary: "Run a node with etcd's flags, variables and configuration file",
  description: [
    "Accepts the flags of etcd 3.4 to 3.7, ETCD_* variables and --config-file instead of proa's options.",
    "A flag overrides a variable, and a file replaces both. Settings that etcd lacks come from PROA_* variables.",
    "The executable runs this command if it is named etcd. Flags that have no effect are logged, and security flags that",
    "cannot be enforced are refused.",
    "To keep the data of an etcd cluster, first restore its snapshot with proa backup restore.",
    "Listeners: Client URLs may be http, https, unix or unixs, and always serve HTTP as well as gRPC.",
    "0.0.0.0 includes IPv6, and the log names the port that was chosen for 0.",
    "Of several --listen-peer-urls, only the best match for the first advertised URL is used.",
    "The peer port also serves the other commands of proa.",
    "Certificates: Changed files apply without a restart. With a peer CA, peer certificates are always verified.",
    "--auto-tls does not switch off --trusted-ca-file; together they need a peer CA.",
    "--peer-auto-tls encrypts the peer port but accepts anyone, unless clients need certificates;",
    "pass DATA/fixtures/peer/cert.pem as --ca to the other commands.",
    "TLS versions and cipher suites apply to all listeners, and are refused on Deno.",
    "Access: --cors and --host-whitelist form one list of allowed hosts, in which * has no effect.",
    "A JWT of --auth-token stays valid when permissions change, unless its user's password changes.",
    "Limits: --max-request-bytes is capped at 7680KiB and --max-txn-ops at 32767. --snapshot-count defaults to 100000.",
    "--quota-backend-bytes counts keys, values and history, and has no default.",
    "Recovery: --force-new-cluster runs proa node recover if the cluster has other members.",
    "The cluster gets a new id, and the old data is kept beside the directory.",
    "Logs: The JSON fields are etcd's and the messages proa's. A member with a quorum logs: ready to serve client requests.",
  ].join(" "),
  args: { flags: rest(text, "etcd's flags, such as --name, --data-dir, --listen-client-urls and --initial-cluster") },
  hasOwnParser: true,
  timeLimit: "served",
  examples: [
    { command: "proa etcd", description: "one member on localhost:2379, with its data in default.etcd" },
    { command: "proa etcd --config-file /etc/etcd/etcd.yaml", description: "with the configuration of an etcd member" },
  ],
});

export const etcdCommands = [etcd] as const;
