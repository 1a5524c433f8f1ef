/**
 * How users, roles and their enforcement are changed and read, whichever API asks: on any node, for a client that may do it. Passwords
 * leave here as digests.
 */
import { randomBytes } from "node:crypto";
import type { AuditFacts } from "../../auth/audit_log.ts";
import { digestOf } from "../../auth/passwords.ts";
import { type Rules, rootRole } from "../../auth/rules.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { invalidRequest, ProaError } from "../../lib/errors.ts";
import {
  type CommandResult,
  levelOf,
  readResult,
  readRulesProblem,
  type RulesChange,
  type RulesProblem,
  writeRules,
} from "../../wire/mod.ts";
import { ownCaller } from "./access.ts";
import { rightJson } from "../../protocols/rest/access/rules_json.ts";
import { agreeOnLevel } from "../../protocols/rest/cluster/level_routes.ts";
import { statusOfMembers } from "../cluster/member_statuses.ts";
import { type Exchange, newestRevision, submit, told } from "../../protocols/rest/request/exchange.ts";

/** What {@link changeRules} needs of a request: any API can provide it. */
export type Asking = Exchange;

/** Longer passwords are no safer, and take a node time. Characters. */
const passwordLengthMax = 1024;
/** Names go into files, headers and the certificates of clients. */
const nameBytesMax = 128;

/** Makes all of `changes` together, or throws a {@link ProaError} that says why none was made. */
export function changeRules(exchange: Asking, changes: readonly RulesChange[]): Promise<CommandResult> {
  return told(exchange, { event: "users", changes: changes.map(factsOf) }, () => change(exchange, changes));
}

/** What is said of a change: no password, and no digest of one. */
function factsOf(change: RulesChange): AuditFacts {
  const { kind } = change;
  if ("right" in change) return { change: kind, role: change.name, ...rightJson(change.right) };
  if ("role" in change) return { change: kind, user: change.name, role: change.role };
  if (kind === "addRole" || kind === "deleteRole") return { change: kind, role: change.name };
  return { change: kind, ...("name" in change && { user: change.name }) };
}

async function change(exchange: Asking, changes: readonly RulesChange[]): Promise<CommandResult> {
  await agreeOnLevel(exchange, levelOf.users);
  const writer = new ByteWriter();
  writeRules(writer, changes);
  const batch = { kind: "write", consistency: "linearizable", count: 1, body: writer.take() } as const;
  return submit(exchange, batch, (answer) => {
    const result = readResult(answer);
    if (result.status === "rulesRefused") throw problemError(readRulesProblem(result.body ?? new Uint8Array(0)));
    return result;
  });
}

/** The rules, as new as every change that was acknowledged before. Whether the client may see them is for the caller to know. */
export async function newestRules(exchange: Asking): Promise<Rules> {
  await newestRevision({ ...exchange, caller: ownCaller });
  return exchange.context.access.rules;
}

/** From here on every request needs a user. Refused where that would protect nothing, or shut everybody out. */
export async function enableUsers(exchange: Asking): Promise<void> {
  const { users } = await newestRules(exchange);
  const changes: RulesChange[] = [{ kind: "enable", secret: new Uint8Array(randomBytes(32)) }];
  if (!users.values().some(({ roles }) => roles.includes(rootRole))) {
    if (!users.has(rootRole)) throw noRootError();
    changes.unshift({ kind: "giveRole", name: rootRole, role: rootRole });
  }
  await refuseStrangers(exchange);
  await changeRules(exchange, changes);
}

export async function disableUsers(exchange: Asking): Promise<void> {
  await changeRules(exchange, [{ kind: "disable" }]);
}

/** The digest of a password; empty for null: the user comes with a certificate. Throws INVALID_REQUEST for one that is none. */
export async function digestOfPassword(password: string | null): Promise<Uint8Array> {
  if (password === null) return new Uint8Array(0);
  if (password === "")
    throw invalidRequest("take the password", "it is empty", "for a user with a certificate send null");
  if (password.length > passwordLengthMax)
    throw invalidRequest("take the password", `it has more than ${passwordLengthMax} characters`);
  return digestOf(password);
}

/** `name` as that of a new user or role. Throws INVALID_REQUEST for one that no header could carry. */
export function checkedName(what: "user" | "role", name: string): string {
  const isSound = /^[^\p{Cc}\s:,]([^\p{Cc}:,]*[^\p{Cc}\s:,])?$/u.test(name) && Buffer.byteLength(name) <= nameBytesMax;
  if (isSound) return name;
  throw invalidRequest(
    `add the ${what} ${JSON.stringify(name.slice(0, nameBytesMax))}`,
    `a name has 1 to ${nameBytesMax} bytes, no colon, comma or control character, and no blank at its ends`,
  );
}

/** Where nodes believe anybody who reaches their replicate port, users would keep nobody out. */
async function refuseStrangers(exchange: Exchange): Promise<void> {
  const open = (await statusOfMembers(exchange)).filter(({ status }) => status?.["accepts_strangers"] === true);
  if (open.length === 0) return;
  const nodes = `node${open.length === 1 ? "" : "s"} ${open.map(({ id }) => id).join(", ")}`;
  throw new ProaError(
    "INVALID_REQUEST",
    `Cannot enable users: the replicate port of ${nodes} believes everybody who reaches it, who could read and change all data`,
    { hint: "start all nodes with --cluster-key-file first: see docs/operating/transports.md" },
  );
}

function noRootError(): ProaError {
  return new ProaError("INVALID_REQUEST", "Cannot enable users: there is none with the role root", {
    hint: "proa user add root",
  });
}

function problemError({ reason, name }: RulesProblem): ProaError {
  const shown = JSON.stringify(name);
  const refuse = (why: string, hint?: string, code: ProaError["code"] = "INVALID_REQUEST"): ProaError =>
    new ProaError(code, `Cannot change the rules: ${why}`, hint === undefined ? {} : { hint });
  switch (reason) {
    case "noUser":
      return refuse(`there is no user ${shown}`, "proa user ls", "NOT_FOUND");
    case "noRole":
      return refuse(`there is no role ${shown}`, "proa role ls", "NOT_FOUND");
    case "noRight":
      return refuse(`role ${shown} has no right on exactly these keys`, `proa role show ${name}`, "NOT_FOUND");
    case "lacksRole":
      return refuse(`the user does not have the role ${shown}`, "proa user ls", "NOT_FOUND");
    case "userExists":
      return refuse(`there is a user ${shown}`, `proa user passwd ${name}`, "ALREADY_EXISTS");
    case "roleExists":
      return refuse(`there is a role ${shown}`, `proa role show ${name}`, "ALREADY_EXISTS");
    case "hasRole":
      return refuse(`the user has the role ${shown} already`, "proa user ls", "ALREADY_EXISTS");
    case "lastRoot":
      return refuse(
        "no user with the role root would be left",
        "give the role to another user first, or: proa auth disable",
      );
    case "rootRole":
      return refuse("the role root may do everything, and cannot be changed", "make another role: proa role add NAME");
    case "tooMany":
      return refuse(`there are ${name}, the limit`);
    case "enabled":
      return refuse("users are enabled already", undefined, "ALREADY_EXISTS");
    case "disabled":
      return refuse("users are not enabled", "proa auth enable", "ALREADY_EXISTS");
  }
}
