/** The facts of a denial: the missing permission, and the commands with which root makes a denied request succeed. */
import type { MissingPermission } from "../../auth/permission_checks.ts";
import { Rights } from "../../auth/rights.ts";
import { rootRole, type Rules } from "../../auth/rules.ts";
import { percentEncode, utf8Text, isTypableKey } from "../../lib/text/key_text.ts";
import { lockNameOf, lockPrefix } from "../../client/leases/lock_entries.ts";
import { type HintPart, type Permission, proa } from "../../lib/errors.ts";
import { prefixEnd, successor } from "../../lib/bytes/key_order.ts";
import type { KeyRange, Right } from "../../wire/mod.ts";
import { operandWords, prefixFlags } from "../../lib/text/shell_quote.ts";

/** A permission on a key or a range. */
export type KeyPermission = Exclude<MissingPermission, { kind: "root" }>;

/** What a hint needs to know of the cluster. */
export interface DenialScope {
  readonly rules: Rules;
  readonly space: string;
  /** Whether there are spaces besides `default`. The context of root may then select another space. */
  readonly hasSpaces: boolean;
}

export interface Denial extends DenialScope {
  readonly rights: Rights;
  /** The first permission that the request would still lack with `rights`. */
  readonly missingWith?: (rights: Rights) => MissingPermission | null;
}

export interface DenialDetail {
  readonly permission: Permission;
  readonly hint: readonly HintPart[];
}

/** A request that needs more grants than this gets one grant on their common prefix. */
const grantsMax = 4;
/** Each round checks the whole request again. */
const roundsMax = 12;

/** For a request that lacks `first`. The hint also grants what the request lacks besides. */
export function keyDenial(user: string, first: KeyPermission, denial: Denial): DenialDetail {
  const { rights, missingWith, space } = denial;
  let grants: Right[] = [];
  let missing: MissingPermission | null = first;
  for (let round = 0; round < roundsMax && missing !== null && missing.kind !== "root"; round++) {
    const range = rangeToGrant(missing);
    // A client that reads the record of a period will take the lock next, unless it is an observer of the queue.
    const willLock = missing.kind === "key" && missing.key.length < range.start.length && !rights.mayRead(range);
    const needed = [...grants, { ...range, access: willLock ? "write" : missing.access, space: "" }];
    const isMerged = needed.length > grantsMax;
    const merged = needed.filter((grant) => isMerged || isSameRange(grant, range));
    grants = [
      ...needed.filter((grant) => !merged.includes(grant)),
      mergeGrants(merged, isMerged ? commonRange(merged) : range, rights),
    ];
    missing = missingWith?.(new Rights({ roles: [rights, new Rights(grants)] })) ?? null;
  }
  const keys =
    first.kind === "key"
      ? { key: percentEncode(first.key) }
      : { key: percentEncode(first.range.start), end: percentEncode(first.range.end ?? new Uint8Array(0)) };
  const hint = [...readablePartHint(first, rights), ...grantHint(user, grants.map(grantArguments), denial)];
  return { permission: { user, access: first.access, space, ...keys }, hint };
}

/** A user who lists more than the permissions cover needs a narrower prefix more often than a wider permission. */
function readablePartHint(missing: KeyPermission, rights: Rights): readonly HintPart[] {
  if (missing.kind !== "range" || missing.access !== "read") return [];
  const { start, end } = missing.range;
  // Locks sort before most keys, but have their own command.
  const afterLocks = prefixEnd(Buffer.from(lockPrefix)) ?? start;
  const first = rights.readableFrom(start);
  const part =
    utf8Text(first?.start ?? start)?.startsWith(lockPrefix) === true ? rights.readableFrom(afterLocks) : first;
  if (part === null || Buffer.compare(part.start, start) <= 0 || !isSameRange(part, prefixRange(part.start))) return [];
  if (end !== null && end.length > 0 && Buffer.compare(part.start, end) >= 0) return [];
  return [
    "this user may read a part of these keys: ",
    proa`kv ls ${keyArguments([part.start])}`,
    "; for all of them, ",
  ];
}

/** For a denial that concerns the keys of a lease. It names no key, because the user may not know of them. */
export function leaseDenial(
  user: string,
  lease: { readonly id: number; readonly access: "read" | "write" },
  denial: DenialScope,
): DenialDetail {
  const permission = { user, access: lease.access, space: denial.space, lease: lease.id };
  return { permission, hint: grantHint(user, [[lease.access, "--lease", String(lease.id)]], denial) };
}

/** The flag that runs a suggested command as root. Without a password, root signs in with its certificate instead. */
export function asRoot({ users }: Rules): readonly string[] {
  const root = users.get("root");
  return root?.roles.includes(rootRole) === true && root.digest.length > 0 ? ["--user", "root"] : [];
}

/** A client has another key in the queue of a lock each time, so a grant covers the whole queue. */
function rangeToGrant(missing: KeyPermission): KeyRange {
  if (missing.kind === "range") return missing.range;
  const queue = prefixRange(Buffer.concat([missing.key, Uint8Array.of(slash)]));
  if (lockOfRange(queue) !== null) return queue; // the key is the record of a period, which `--lock` also grants
  const name = lockNameOf(utf8Text(missing.key) ?? "");
  if (name === null) return { start: missing.key, end: successor(missing.key) };
  return prefixRange(missing.key.subarray(0, missing.key.indexOf(slash, lockPrefix.length) + 1));
}

const slash = 0x2f;

function prefixRange(start: Uint8Array): KeyRange {
  return { start, end: prefixEnd(start) };
}

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  const none = new Uint8Array(0);
  return Buffer.compare(a.start, b.start) === 0 && Buffer.compare(a.end ?? none, b.end ?? none) === 0;
}

/** A prefix that covers all `ranges`. It ends with a slash if it contains one. */
function commonRange(ranges: readonly KeyRange[]): KeyRange {
  const covering = (prefix: Uint8Array): boolean => {
    const rights = new Rights([{ ...prefixRange(prefix), access: "read", space: "" }]);
    return ranges.every((range) => rights.mayRead(range));
  };
  const start = ranges[0]?.start ?? new Uint8Array(0);
  let length = 0;
  for (let high = start.length; length < high;) {
    const middle = Math.ceil((length + high) / 2);
    if (covering(start.subarray(0, middle))) length = middle;
    else high = middle - 1;
  }
  return prefixRange(start.subarray(0, start.subarray(0, length).lastIndexOf(slash) + 1 || length));
}

/**
 * A grant replaces the role's permission on the same keys, so it includes the access that the user has. A client that
 * joins the queue of a lock also reads it.
 */
function mergeGrants(grants: readonly Right[], range: KeyRange, rights: Rights): Right {
  const writes = rights.mayWrite(range) || grants.some(({ access }) => access !== "read");
  const reads = rights.mayRead(range) || grants.some(({ access }) => access !== "write") || lockOfRange(range) !== null;
  return { ...range, access: writes ? (reads ? "readwrite" : "write") : "read", space: "" };
}

/** The name for `--lock` that stands for exactly this range, if there is one that can be typed. */
function lockOfRange(range: KeyRange): string | null {
  const name = lockNameOf(utf8Text(range.start) ?? "");
  if (name === null || !isTypable(name)) return null;
  const queue = prefixRange(Buffer.from(`${lockPrefix}${percentEncode(Buffer.from(name))}/`));
  return isSameRange(range, queue) ? name : null;
}

/** The arguments of `proa role grant` after the role. */
function grantArguments(grant: Right): readonly string[] {
  const lock = lockOfRange(grant);
  if (lock === null) return [grant.access, ...rangeArguments(grant)];
  return [...(grant.access === "readwrite" ? [] : [grant.access]), "--lock", lock];
}

/** A range without an end needs the empty prefix. */
function rangeArguments({ start, end }: KeyRange): readonly string[] {
  if (end === null || end.length === 0) return ["--prefix", "", "--allow-empty-prefix"];
  if (Buffer.compare(successor(start), end) === 0) return keyArguments([start]);
  return isSameRange(prefixRange(start), { start, end })
    ? ["--prefix", ...keyArguments([start]), ...prefixFlags(utf8Text(start))]
    : [...keyArguments([start, end]), ...(start.length === 0 ? ["--allow-empty-prefix"] : [])];
}

function keyArguments(keys: readonly Uint8Array[]): readonly string[] {
  const texts = keys.flatMap((key) => utf8Text(key) ?? []).filter(isTypable);
  if (texts.length === keys.length) return texts;
  return [...keys.map((key) => key.toHex()), "--key-encoding", "hex"];
}

function isTypable(text: string): boolean {
  return !text.startsWith("-") && isTypableKey(text);
}

/** The commands that grant permissions to `user`. A role that already has permissions in the space is preferred. */
function grantHint(
  user: string,
  grants: readonly (readonly string[])[],
  { rules, space, hasSpaces }: DenialScope,
): readonly HintPart[] {
  const root = asRoot(rules);
  const inSpace = hasSpaces ? ["--space", space] : [];
  const grantTo = (role: string): readonly HintPart[] =>
    grants.flatMap((grant) => {
      const firstOption = grant.findIndex((word) => word.startsWith("--"));
      const operands = firstOption === -1 ? grant : grant.slice(0, firstOption);
      const options = [...grant.slice(operands.length), ...inSpace, ...root];
      return [" && ", proa`role grant ${operandWords([role, ...operands], options)}`];
    });
  const roles = rules.users.get(user)?.roles ?? [];
  const role = roles.find((name) => rules.roles.get(name)?.some((right) => right.space === space)) ?? roles[0];
  if (role !== undefined) return [`root can grant it to all users with the role ${role}: `, ...grantTo(role).slice(1)];
  let name = user;
  for (let suffix = 2; name === rootRole || rules.roles.has(name); suffix++) name = `${user}-${suffix}`;
  const [add, assign] = [
    proa`role add ${operandWords([name], root)}`,
    proa`user grant ${operandWords([user, name], root)}`,
  ];
  return ["root can grant it through a new role: ", add, ...grantTo(name), " && ", assign];
}
