/** `proa token`: the tokens with which new hosts join a cluster. */
import { command, option, optionOr, required, yesFlag } from "../../parser/command.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { text, timeToLive } from "../../parser/values.ts";

const create = command({
  path: ["token", "create"],
  summary: "Create a join token and print it",
  description:
    "Any number of hosts can join with the token until it expires. A member has access to all data, so protect the token like the root password. " +
    "Requires a cluster that was created with proa node start --init. For the access tokens of users, see proa auth token.",
  options: {
    ttl: optionOr("duration", timeToLive, "24h", "how long the token is valid; 0 means no expiry"),
    fromFile: option("file", pathText, "register the pre-shared token in this file; - is stdin"),
  },
  examples: [
    { command: "proa token create --ttl 1h", description: "for PROA_JOIN_TOKEN=TOKEN proa node start --join HOST" },
    { command: "proa token create --from-file token.txt --ttl 0", description: "register a token of your own" },
  ],
});

const ls = command({
  path: ["token", "ls"],
  readsOnly: true,
  summary: "List the ids and expiry times of join tokens",
  examples: [{ command: "proa token ls", description: "the cluster does not store the tokens themselves" }],
});

const revoke = command({
  path: ["token", "revoke"],
  summary: "Revoke a join token",
  description: "Members that joined with the token stay in the cluster and can restart.",
  args: { token: required(text, "the token, or its id from proa token ls") },
  options: { yes: yesFlag },
  examples: [{ command: "proa token revoke 3f9a1c07b2e4", description: "by its id" }],
});

export const tokenCommands = [create, ls, revoke];
