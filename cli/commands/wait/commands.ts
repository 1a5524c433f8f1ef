/** `proa wait`: blocks a script until a cluster condition holds. */
import { keyEncoding } from "../../input/key_encoding.ts";
import { allowEmptyPrefix } from "../../input/prefix_checks.ts";
import { command, flag, option, optional, required } from "../../parser/command.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { integer, memberList, text } from "../../parser/values.ts";

const leader = command({
  path: ["wait", "leader"],
  readsOnly: true,
  runsLong: true,
  waitsForContext: true,
  inSpace: true,
  summary: "Wait until a leader is elected",
  description:
    "Returns when a majority of the voters, including the leader, report the same leader and term. Exits with 124 " +
    "if --timeout expires.",
  examples: [
    { command: "proa wait leader --timeout 30s", description: "after a start" },
    { command: "proa demo kill leader && proa wait leader", description: "until another node has taken over" },
  ],
});

const ready = command({
  path: ["wait", "ready"],
  readsOnly: true,
  runsLong: true,
  waitsForContext: true,
  inSpace: true,
  summary: "Wait until a node can serve reads and writes",
  description:
    "Returns when one of the endpoints reports that it is ready. Exits with 124 if --timeout expires. A node " +
    "notices a lost quorum only after an election timeout; proa wait leader asks a majority of the voters.",
  examples: [
    { command: "proa wait ready && proa kv put greeting hello", description: "wait for the cluster, then write" },
    { command: "proa wait ready -e 127.0.0.1:5002 --timeout 1m", description: "for one node after its restart" },
  ],
});

const members = command({
  path: ["wait", "members"],
  readsOnly: true,
  completes: { ids: "nodes" },
  runsLong: true,
  waitsForContext: true,
  inSpace: true,
  summary: "Wait until exactly these nodes vote, and no change is in progress",
  description: "Returns when the leader reports these voters. Exits with 124 if --timeout expires.",
  args: { ids: required(memberList, "the voters by id, name or host, such as 1,2,4") },
  examples: [{ command: "proa wait members 1,2,3,4 --timeout 1m", description: "until node 4 votes" }],
});

const key = command({
  path: ["wait", "key"],
  readsOnly: true,
  runsLong: true,
  waitsForContext: true,
  inSpace: true,
  summary: "Wait until a key exists, has a value or is gone, or a prefix has N keys",
  description:
    "Returns if the condition holds now, or at any later revision. Outlasts outages, and a cluster that has not " +
    "started yet. This command has no default timeout, and exits with 124 if --timeout expires.",
  args: { key: optional(text, "the key; omit it with --prefix") },
  options: {
    value: option("text", text, "until the key has exactly this value"),
    gone: flag("until the key does not exist, or the prefix has no keys"),
    prefix: prefixOption("wait for keys with this prefix; without a value, the key argument is the prefix"),
    count: option("number", integer(1), "with --prefix: until there are at least this many keys", { defaultText: "1" }),
    allowEmptyPrefix,
    keyEncoding,
  },
  examples: [
    { command: "proa wait key db/state --value migrated --timeout 10m", description: "until another host is done" },
    { command: "proa wait key --prefix deploy/42/ --count 3", description: "a barrier for three hosts" },
  ],
});

export const waitCommands = [leader, ready, members, key];
