/** `proa etcd`: a node that is configured like an etcd server. */
import { command, rest } from "../../parser/command.ts";
import { text } from "../../parser/values.ts";

const etcd = command({
  path: ["etcd"],
  summary: "Run a node with etcd's flags, variables and configuration file",
  description:
    "Accepts the flags of etcd 3.4 to 3.6, ETCD_* variables and --config-file instead of proa's options. " +
    "The executable runs this command if it is named etcd. Flags that have no effect are logged, and security flags that " +
    "cannot be enforced are refused. The peer port also serves the other commands of proa. " +
    "To keep the data of an etcd cluster, first restore its snapshot with proa backup restore.",
  args: { flags: rest(text, "etcd's flags, such as --name, --data-dir, --listen-client-urls and --initial-cluster") },
  hasOwnParser: true,
  timeLimit: "served",
  examples: [
    { command: "proa etcd", description: "one member on localhost:2379, with its data in default.etcd" },
    { command: "proa etcd --config-file /etc/etcd/etcd.yaml", description: "with the configuration of an etcd member" },
  ],
});

export const etcdCommands = [etcd] as const;
