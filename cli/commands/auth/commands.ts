/** `proa auth`: authentication and access tokens. */
import { command, option, yesFlag } from "../../parser/command.ts";
import { timeToLive } from "../../parser/values.ts";

const enable = command({
  path: ["auth", "enable"],
  summary: "Enable authentication",
  description:
    "Requires a user with the role root; a user named root is granted that role automatically. Fails if any node " +
    "accepts unauthenticated peer connections from other hosts, because they would bypass access control.",
  examples: [
    {
      command: "proa user add root && proa auth enable",
      description: "create the root user, then require authentication",
    },
  ],
});

const disable = command({
  path: ["auth", "disable"],
  summary: "Disable authentication; users and roles are kept",
  options: { yes: yesFlag },
  examples: [{ command: "proa auth disable --user root", description: "needs the role root" }],
});

const status = command({
  path: ["auth", "status"],
  readsOnly: true,
  summary: "Show whether authentication is enabled, and the current user",
  examples: [{ command: "proa auth status --json", description: "enabled, user and roles" }],
});

const token = command({
  path: ["auth", "token"],
  summary: "Exchange a user name and password for an access token",
  description:
    "Pass the token in PROA_TOKEN, or over HTTP as Authorization: Bearer. Changing the password invalidates the " +
    "token.",
  options: {
    ttl: option("duration", timeToLive, "how long the token is valid, from 1s to 24h", { defaultText: "1h" }),
  },
  examples: [
    {
      command: "export PROA_TOKEN=$(proa auth token --user ada)",
      description: "enter the password once and stay signed in for an hour",
    },
    { command: "proa auth token --user ada --ttl 12h --json", description: "with its roles" },
  ],
});

export const authCommands = [enable, disable, status, token];
