/** `proa role`: roles and their permissions. */
import { keyEncoding } from "../../input/key_encoding.ts";
import { allowEmptyPrefix, allowUnseparatedPrefix } from "../../input/prefix_checks.ts";
import { command, flag, option, optional, required, yesFlag } from "../../parser/command.ts";
import { prefixOption } from "../../parser/key_prefix.ts";
import { choice, integer, text } from "../../parser/values.ts";

const name = required(text, "the name of the role");
const key = optional(text, "a key, or the start of a range");
const end = optional(text, "the end of the range, exclusive");
const keyOptions = {
  prefix: prefixOption("all keys with this prefix; without a value, KEY is the prefix"),
  lock: option("name", text, "the lock, semaphore or election with this name"),
  lease: option("id", integer(1), "the keys that are now attached to this lease"),
  keyEncoding,
};

const add = command({
  path: ["role", "add"],
  managesAccess: true,
  summary: "Add a role with no permissions",
  args: { name },
  examples: [{ command: "proa role add app", description: "then: proa role grant app …" }],
});

const grant = command({
  path: ["role", "grant"],
  managesAccess: true,
  inSpace: true,
  summary: "Grant a role permission on keys or a lock",
  description:
    "A role has one permission on the same keys, so a grant that would take access away exits with 6. " +
    "A user has the permissions of all of its " +
    "roles. With --lock, ACCESS defaults to readwrite, which a holder needs; read lets a user list or observe the lock.",
  args: { name, access: optional(choice("read", "write", "readwrite"), "read, write or readwrite"), key, end },
  options: {
    ...keyOptions,
    replace: flag("replace the role's permission on these keys, even by less access"),
    allowEmptyPrefix,
    allowUnseparatedPrefix,
  },
  examples: [
    { command: "proa role grant app readwrite app/ --prefix", description: "all keys that begin with app/" },
    { command: "proa role grant app read motd", description: "one key" },
    { command: "proa role grant app --lock nightly", description: "its users can take the lock nightly" },
    { command: "proa role grant audit read --prefix '' --allow-empty-prefix", description: "every key" },
  ],
});

const revoke = command({
  path: ["role", "revoke"],
  managesAccess: true,
  inSpace: true,
  summary: "Revoke a permission from a role",
  description: "Specify the keys exactly as they were granted: proa role show NAME lists them.",
  args: { name, key, end },
  options: keyOptions,
  examples: [{ command: "proa role revoke app app/ --prefix", description: "for all its users at once" }],
});

const ls = command({
  path: ["role", "ls"],
  readsOnly: true,
  managesAccess: true,
  summary: "List roles and their permissions",
  examples: [{ command: "proa role ls", description: "the role root always exists and has all permissions" }],
});

const show = command({
  path: ["role", "show"],
  readsOnly: true,
  managesAccess: true,
  negativeAnswers: ["NOT_FOUND"],
  summary: "Show the permissions of a role",
  args: { name },
  examples: [{ command: "proa role show app", description: "one permission per line" }],
});

const rm = command({
  path: ["role", "rm"],
  managesAccess: true,
  summary: "Delete a role, and revoke it from all users",
  description: "Asks for confirmation at an interactive shell.",
  args: { name },
  options: { yes: yesFlag },
  examples: [{ command: "proa role rm app", description: "its users are kept" }],
});

export const roleCommands = [add, grant, revoke, ls, show, rm];
