/** `proa role`: roles and their permissions. */
import { keyEncoding } from "../../input/key_encoding.ts";
import { command, optional, required } from "../../parser/command.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { choice, text } from "../../parser/values.ts";

const name = required(text, "the name of the role");
const key = optional(text, "a key, or the start of a range");
const end = optional(text, "the end of the range, exclusive");
const keyOptions = {
  prefix: prefixOption("all keys with this prefix; without a value, KEY is the prefix; '' is every key"),
  keyEncoding,
};

const add = command({
  path: ["role", "add"],
  summary: "Add a role with no permissions",
  args: { name },
  options: {},
  examples: [{ command: "proa role add app", does: "then: proa role grant app …" }],
  run: async ({ args }, context) => (await import("./verbs.ts")).add(args, context),
});

const grant = command({
  path: ["role", "grant"],
  inSpace: true,
  summary: "Grant a role permission to read or write keys",
  description:
    "Replaces the role's permission on exactly these keys, if it has one. A user has the permissions of all of its " +
    "roles.",
  args: { name, access: required(choice("read", "write", "readwrite"), "read, write or readwrite"), key, end },
  options: keyOptions,
  examples: [
    { command: "proa role grant app readwrite app/ --prefix", does: "all keys that begin with app/" },
    { command: "proa role grant app read motd", does: "one key" },
    { command: "proa role grant audit read '' --prefix", does: "every key" },
  ],
  run: async ({ args, options }, context) => (await import("./verbs.ts")).grant({ ...args, ...options }, context),
});

const revoke = command({
  path: ["role", "revoke"],
  inSpace: true,
  summary: "Revoke a permission from a role",
  description: "Specify the keys exactly as they were granted: proa role show NAME lists them.",
  args: { name, key, end },
  options: keyOptions,
  examples: [{ command: "proa role revoke app app/ --prefix", does: "for all its users at once" }],
  run: async ({ args, options }, context) => (await import("./verbs.ts")).revoke({ ...args, ...options }, context),
});

const ls = command({
  path: ["role", "ls"],
  summary: "List roles and their permissions",
  args: {},
  options: {},
  examples: [{ command: "proa role ls", does: "the role root always exists and has all permissions" }],
  run: async (_input, context) => (await import("./verbs.ts")).ls(context),
});

const show = command({
  path: ["role", "show"],
  summary: "Show the permissions of a role",
  args: { name },
  options: {},
  examples: [{ command: "proa role show app", does: "one permission per line" }],
  run: async ({ args }, context) => (await import("./verbs.ts")).show(args, context),
});

const rm = command({
  path: ["role", "rm"],
  summary: "Delete a role, and revoke it from all users",
  args: { name },
  options: {},
  examples: [{ command: "proa role rm app", does: "its users are kept" }],
  run: async ({ args }, context) => (await import("./verbs.ts")).remove(args, context),
});

export const roleCommands = [add, grant, revoke, ls, show, rm];
