/** `proa user`: the users of the cluster. */
import { command, flag, option, required, yesFlag } from "../../parser/command.ts";
import { list, text } from "../../parser/values.ts";

const name = required(text, "the name of the user");
const role = required(text, "the name of the role");

const add = command({
  path: ["user", "add"],
  managesAccess: true,
  summary: "Add a user",
  description:
    "Prompts for the password, or reads the first line of stdin if stdin is not a terminal. NAME:PASSWORD also " +
    "works, but is visible to other processes. A user without a password authenticates with a client certificate " +
    "whose common name is the user name.",
  args: { name },
  options: {
    role: option("names", list(",", text), "the initial roles, such as app,ops"),
    noPassword: flag("the user authenticates with a client certificate"),
  },
  examples: [
    { command: "proa user add ada --role app", description: "asks for the password twice" },
    { command: "openssl rand -hex 16 | tee ada.password | proa user add ada", description: "from a script" },
  ],
});

const passwd = command({
  path: ["user", "passwd"],
  managesAccess: true,
  summary: "Change a password and invalidate the user's tokens",
  description:
    "Reads the new password as proa user add does. Users may change the password with which they have signed in. " +
    "Any other change needs the role root.",
  args: { name },
  options: { noPassword: flag("remove the password; the user authenticates with a client certificate") },
  examples: [{ command: "proa user passwd ada --user ada", description: "asks for the old and the new password" }],
});

const grant = command({
  path: ["user", "grant"],
  managesAccess: true,
  summary: "Grant a role to a user",
  args: { name, role },
  examples: [{ command: "proa user grant ada app", description: "takes effect at the next request" }],
});

const revoke = command({
  path: ["user", "revoke"],
  managesAccess: true,
  summary: "Revoke a role from a user",
  description: "Also cancels the user's watches on keys that the user can no longer read.",
  args: { name, role },
  examples: [{ command: "proa user revoke ada app", description: "takes effect immediately" }],
});

const ls = command({
  path: ["user", "ls"],
  readsOnly: true,
  managesAccess: true,
  summary: "List users and their roles",
  examples: [{ command: "proa user ls", description: "needs the role root" }],
});

const show = command({
  path: ["user", "show"],
  readsOnly: true,
  managesAccess: true,
  negativeAnswers: ["NOT_FOUND"],
  summary: "Show a user's roles and permissions",
  args: { name },
  examples: [{ command: "proa user show ada --user ada", description: "your own permissions" }],
});

const rm = command({
  path: ["user", "rm"],
  managesAccess: true,
  summary: "Delete a user",
  description:
    "The last user with the role root cannot be deleted while authentication is enabled. The user's certificates end " +
    "for good, so a later user of that name needs new ones. Below feature level 10, only the listed certificates end.",
  args: { name },
  options: { yes: yesFlag },
  examples: [{ command: "proa user rm ada", description: "also invalidates the user's tokens and connections" }],
});

export const userCommands = [add, passwd, grant, revoke, ls, show, rm];
