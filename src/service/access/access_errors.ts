/** The errors for a client that is not authenticated (401) or not authorized (403). */
import type { MissingPermission } from "../../auth/permission_checks.ts";
import type { Rights } from "../../auth/rights.ts";
import { rootRole, type Rules } from "../../auth/rules.ts";
import { displayKey, utf8Text } from "../../client/keys/key_text.ts";
import { ProaError } from "../../lib/errors.ts";
import { prefixEnd, successor } from "../../lib/key_order.ts";
import { quoteLine, quoteWord } from "../../lib/shell_quote.ts";
import { defaultSpace, type KeyRange } from "../../wire/mod.ts";

const signInHint = "specify a user: --user NAME, or PROA_USER and PROA_PASSWORD; over HTTP with Authorization";

export function unauthorized(reason: string, hint = signInHint): ProaError {
  return new ProaError("UNAUTHORIZED", `Cannot serve the request: ${reason}`, { hint });
}

export const noUser = (): ProaError => unauthorized("authentication is required");

/** An unknown name gets the same error, so that user names are not revealed. */
export const wrongPassword = (): ProaError =>
  unauthorized(wrongCredentials, "an administrator can set a new password: proa user passwd NAME");
const wrongCredentials = "the name or the password is wrong";

export const badToken = (): ProaError =>
  unauthorized("the token was not issued by this cluster, or the password has changed", newToken);
export const expiredToken = (): ProaError => unauthorized("the token has expired", newToken);
const newToken = "get a new token with POST /v1/auth/token, or: proa auth token --user NAME";

export const badAuthorization = (): ProaError =>
  unauthorized(
    "its Authorization is neither Basic nor Bearer",
    "send Authorization: Bearer TOKEN, or name and password as Basic",
  );

export const unknownCertificate = (name: string, rules: Rules): ProaError =>
  unauthorized(
    `the client certificate is for ${JSON.stringify(name)}, and there is no such user`,
    `sign in with --user, or add the user: proa user add ${quoteWord(name)} --no-password${name === "admin" ? " --role root" : ""}${asRoot(rules)}`,
  );

const tooManyFailures = (from: string): string =>
  `too many wrong passwords came from ${from === "" ? "this address" : from}`;

export const wrongPasswordThrottled = (from: string): ProaError =>
  unauthorized(wrongCredentials, `${tooManyFailures(from)}, so further attempts are delayed; a token is not affected`);

/** The password may be right, so the error is retryable. */
export const throttledError = (from: string): ProaError =>
  new ProaError("OVERLOADED", `Cannot check the password: ${tooManyFailures(from)}`, {
    hint: "try again with the same password; a token is not affected",
  });

export const authBusyError = (): ProaError =>
  new ProaError("OVERLOADED", "Cannot check the password: too many are being checked", {
    hint: "try again, or get a token and reuse it: POST /v1/auth/token",
  });

/** The error for a missing permission, which it names. */
export function forbidden(
  user: string,
  missing: MissingPermission,
  { rules, rights, space = defaultSpace }: { readonly rules: Rules; readonly rights: Rights; readonly space?: string },
): ProaError {
  if (missing.kind === "root") {
    return new ProaError("FORBIDDEN", `Permission denied: user ${user} does not have the role root`, {
      hint: `ask a user with that role to do it, or to grant the role: proa user grant ${quoteWord(user)} root${asRoot(rules)}`,
    });
  }
  const subject = missing.kind === "key" ? displayKey(missing.key) : formatRange(missing.range);
  // A grant replaces the role's permission on the same keys, so the suggestion includes the access that the user has.
  const range = missing.kind === "key" ? { start: missing.key, end: successor(missing.key) } : missing.range;
  const access = rights.mayRead(range) || rights.mayWrite(range) ? "readwrite" : missing.access;
  const grant = [access, ...rangeArguments(range), ...(space === defaultSpace ? [] : ["--space", space])];
  return new ProaError(
    "FORBIDDEN",
    `Cannot ${missing.access} ${subject}: user ${user} lacks permission to ${missing.access} it`,
    { hint: grantHint(user, grant, { rules, space }) },
  );
}

/** The commands that grant a permission to `user`. A role that already has permissions in the space is preferred. */
function grantHint(
  user: string,
  grant: readonly string[],
  { rules, space }: { readonly rules: Rules; readonly space: string },
): string {
  const command = (...args: readonly string[]): string => `proa ${quoteLine(args)}${asRoot(rules)}`;
  const roles = rules.users.get(user)?.roles ?? [];
  const role = roles.find((name) => rules.roles.get(name)?.some((right) => right.space === space)) ?? roles[0];
  if (role !== undefined)
    return `root can grant it to all users with the role ${role}: ${command("role", "grant", role, ...grant)}`;
  let name = user;
  for (let suffix = 2; name === rootRole || rules.roles.has(name); suffix++) name = `${user}-${suffix}`;
  const commands = [
    command("role", "add", name),
    command("role", "grant", name, ...grant),
    command("user", "grant", user, name),
  ];
  return `root can grant it through a new role: ${commands.join(" && ")}`;
}

/** The flag that runs a suggested command as root. Without a password, root signs in with its certificate instead. */
function asRoot({ users }: Rules): string {
  return (users.get("root")?.digest.length ?? 0) > 0 ? " --user root" : "";
}

/** The arguments of `proa role grant` that cover a range. A range without an end needs the empty prefix. */
function rangeArguments({ start, end }: KeyRange): readonly string[] {
  if (end === null || end.length === 0) return ["--prefix", ""];
  if (Buffer.compare(successor(start), end) === 0) return keyArguments([start]);
  const last = prefixEnd(start);
  return last !== null && Buffer.compare(last, end) === 0
    ? ["--prefix", ...keyArguments([start])]
    : keyArguments([start, end]);
}

function keyArguments(keys: readonly Uint8Array[]): readonly string[] {
  const texts = keys.flatMap((key) => utf8Text(key) ?? []).filter((text) => !/^-|\p{C}/u.test(text));
  if (texts.length === keys.length) return texts;
  return [...keys.map((key) => Buffer.from(key).toString("hex")), "--key-encoding", "hex"];
}

function formatRange({ start, end }: { readonly start: Uint8Array; readonly end: Uint8Array | null }): string {
  if (start.length === 0 && (end === null || end.length === 0)) return "all keys";
  const last = prefixEnd(start);
  if (last !== null && end !== null && Buffer.compare(last, end) === 0)
    return `the keys that begin with ${displayKey(start)}`;
  return `the keys from ${displayKey(start)} ${end === null || end.length === 0 ? "on" : `to ${displayKey(end)}`}`;
}

/** Names no key, because the user may not know that the key exists. */
export function unreadableLease(user: string): ProaError {
  return new ProaError("FORBIDDEN", `Cannot show the lease: user ${user} lacks permission to read one of its keys`, {
    hint: "proa lease ls shows leases without their keys",
  });
}

/** The forwarding node considered the credential valid, so the two nodes disagree about the time. */
export function expiredDelegationToken(): ProaError {
  return unauthorized(
    "a forwarded credential has expired, so the clocks of two nodes differ by more than 5 minutes",
    "synchronize the clocks with NTP; proa doctor shows the difference",
  );
}

/** A forwarded credential that was valid at first. It expires with the client's token, if the client has one. */
export const expiredInStream = (): ProaError =>
  unauthorized("the token has expired, or the clocks of two nodes differ by more than 5 minutes", newToken);
