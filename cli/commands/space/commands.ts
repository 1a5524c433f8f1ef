/** The definitions of the `proa space` commands. A space is an independent store within a cluster. */
import { command, flag, option, required } from "../../parser/command.ts";
import { sizeOr, spaceName, memberListOr } from "../../parser/values.ts";

const name = required(spaceName, "letters from a to z, digits and hyphens");

const create = command({
  path: ["space", "create"],
  summary: "Create a space: a namespace with its own log and leader",
  description:
    "Each space has its own keys, revisions, leases, locks, settings, members and leader, and commits " +
    "independently. Select a space with --space NAME or PROA_SPACE. Without --voters, the space follows the voters " +
    "of the cluster.",
  args: { name },
  options: {
    voters: option("nodes", memberListOr("all"), "the nodes that host the space and vote in it, such as 1,2,3", {
      defaultText: "the cluster's voters",
    }),
    quota: option(
      "size",
      sizeOr("none"),
      "the size limit for keys and values, such as 512MiB; puts beyond it are rejected",
      {
        defaultText: "none",
      },
    ),
  },
  examples: [
    { command: "proa space create team-a", description: "then: proa kv put --space team-a greeting hello" },
    { command: "proa space create team-b --quota 1GiB", description: "so that it cannot fill the nodes" },
  ],
});

const ls = command({
  path: ["space", "ls"],
  readsOnly: true,
  summary: "List spaces with their leaders and sizes",
  examples: [
    { command: "proa space ls", description: "the space default always exists and is listed first" },
    { command: "proa space ls --json | jq -r '.spaces[].name'", description: "for a script" },
  ],
});

const show = command({
  path: ["space", "show"],
  readsOnly: true,
  completes: { name: "spaces" },
  negativeAnswers: ["NOT_FOUND"],
  summary: "Show one space",
  description: "Exits with 5 if the space does not exist.",
  args: { name },
  examples: [{ command: "proa space show team-a", description: "its voters, its leader, its keys and its quota" }],
});

const set = command({
  path: ["space", "set"],
  completes: { name: "spaces" },
  summary: "Change the quota or the voters of a space",
  description:
    "Omitted settings are unchanged. Exits with 4 if the space has not moved within --timeout; the move then continues. To change history retention, use proa cluster set --space NAME.",
  args: { name },
  options: {
    voters: option("nodes", memberListOr("all"), "the new voters, or all to follow the cluster's voters"),
    quota: option("size", sizeOr("none"), "the size limit for keys and values, or none"),
    noWait: flag("exit once the move has begun; the space needs its old voters until the move ends"),
  },
  examples: [
    { command: "proa space set team-a --quota 2GiB", description: "let a full space accept puts again" },
    { command: "proa space set team-a --voters 2,3,4", description: "move the space without downtime" },
  ],
});

const rm = command({
  path: ["space", "rm"],
  completes: { name: "spaces" },
  summary: "Remove a space and all of its data",
  description:
    "Reports what would be lost and asks for confirmation. Without a terminal, or with --json, --yes is required; " +
    "otherwise the command changes nothing and exits with 2. Roles lose their permissions in the space. " +
    "The command fails if the space has no quorum, because " +
    "voters that are cut off would keep accepting writes. With --force, those writes are lost, and the name stays " +
    "reserved until each of these voters has confirmed the removal or has left the cluster.",
  args: { name },
  options: {
    force: flag("remove the space even if a majority of its voters is down or cut off"),
    yes: flag("skip the confirmation", "y"),
  },
  examples: [
    { command: "proa backup save --space team-a team-a.snapshot", description: "back up the space first" },
    { command: "proa space rm team-a --yes", description: "in a script" },
    { command: "proa space rm team-a --force", description: "its voters are gone for good" },
  ],
});

export const spaceCommands = [create, ls, show, set, rm];
