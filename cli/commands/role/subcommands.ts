/** Implements `proa role`. */
import type { Context } from "../../context.ts";
import { parseBound, parseKey } from "../../input/key_encoding.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { rejectWidePrefix } from "../../input/prefix_checks.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import { meantPrefix } from "../kv/hints.ts";
import { rejectLostAccess } from "./lost_access.ts";
import { permissionCells } from "./permission_text.ts";
import { lockKeyPrefix } from "../../../src/client/leases/lock.ts";
import { periodKey } from "../../../src/client/once_per.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { bytesOfJson, jsonBytes } from "../../../src/lib/text/key_text.ts";
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import type { RequestOf } from "../index.ts";
import type { Json } from "../../../src/api/types.ts";
import { acceptedPrefixJson } from "../../../src/api/wide_prefix.ts";
import { operandWords, prefixFlags } from "../../../src/lib/text/shell_quote.ts";
import { escapeName } from "../../output/escape.ts";
import { stdoutIsTerminal } from "../../output/output.ts";

type PermissionOptions = RequestOf<"role revoke">;

type Access = Json<"role">["rights"][number]["access"];

export async function add({ name }: RequestOf<"role add">, context: Context): Promise<void> {
  const role = await adminOf(context).addRole({ name });
  context.output.confirmation(role, `ok role ${escapeName(name)}`);
}

export async function grant(
  { access: given, replace, ...keys }: RequestOf<"role grant">,
  context: Context,
): Promise<void> {
  const access = given ?? (keys.lock === undefined ? undefined : "readwrite");
  if (access === undefined)
    throw usageError("role grant", "the access is missing", "specify read, write or readwrite, or --lock NAME");
  checkOneTarget("grant", keys);
  rejectWidePrefix("role grant", keys.prefix === true ? keys.key : keys.prefix, keys);
  if (keys.key === "" && keys.end !== undefined && !keys.allowEmptyPrefix)
    throw usageError("role grant", "the start of the range is empty", "add --allow-empty-prefix if that is intended");
  if (keys.lease === undefined) {
    const ranges = [rangeOf("grant", keys), ...(keys.lock === undefined ? [] : [{ key: periodKey(keys.lock) }])];
    const grants = ranges.map((range) => ({ access, ...spaceOf(context), ...range }));
    if (access !== "readwrite" && !replace) {
      const role = await adminOf(context)
        .role(keys.name)
        .catch(failAs(`change the role ${escapeName(keys.name)}`));
      rejectLostAccess(role, grants);
    }
    await change(keys, { grant: grants }, context);
    return noteMeantPrefix(keys, access, context);
  }
  // The administrator has not seen these keys, so the role must not lose the access that it has to one of them.
  const grants = (await leaseKeys(keys.name, keys.lease, context)).map(({ key, granted = access }) => ({
    access: granted === access || replace ? access : "readwrite",
    ...spaceOf(context),
    ...key,
  }));
  await change(keys, { grant: grants }, context);
}

/** A grant on `app/` or `app/*` is valid, but seldom what was meant. */
function noteMeantPrefix(keys: PermissionOptions, access: Access, context: Context): void {
  const { name, key, end, prefix: given, keyEncoding } = keys;
  if (end !== undefined || keyEncoding !== "text") return;
  const prefix = meantPrefix(given === undefined ? { key } : { prefix: given === true ? key : given });
  if (prefix === null) return;
  const reason = given === undefined ? "this permission covers one key" : "a prefix needs no *";
  const command = proa`role grant ${operandWords([name, access], [`--prefix=${prefix}`, ...prefixFlags(prefix)])}`;
  noteCommand([`proa: warning: ${reason}; for all keys under the prefix: `, command], context);
}

export async function revoke(keys: PermissionOptions, context: Context): Promise<void> {
  checkOneTarget("revoke", keys);
  const ranges =
    keys.lease === undefined
      ? [rangeOf("revoke", keys)]
      : (await leaseKeys(keys.name, keys.lease, context)).map(({ key }) => key);
  // Format (0.3.0): a role that `--lock` has granted lacks the record of a period, and a node cannot revoke what a role lacks.
  const record = keys.lock === undefined ? null : periodKey(keys.lock);
  if (record !== null && (await rightsInSpace(keys.name, context)).some((right) => right.key === record))
    ranges.push({ key: record });
  await change(keys, { revoke: ranges.map((range) => ({ ...spaceOf(context), ...range })) }, context);
}

function checkOneTarget(subcommand: string, { key, prefix, lock, lease }: PermissionOptions): void {
  if ([key ?? prefix, lock, lease].filter((target) => target !== undefined).length > 1)
    throw usageError(`role ${subcommand}`, "--lock, --lease and keys are mutually exclusive");
}

async function rightsInSpace(role: string, context: Context): Promise<Json<"role">["rights"]> {
  return (await adminOf(context).role(role)).rights.filter(
    ({ space }) => space === (context.globals.space ?? "default"),
  );
}

/** With more keys on a lease, a permission on their prefix is the better choice. */
const leaseKeysMax = 100;

/** The keys of a lease, each with the role's permission on exactly that key. */
async function leaseKeys(
  role: string,
  id: number,
  context: Context,
): Promise<readonly { readonly key: Readonly<Record<string, string>>; readonly granted: Access | undefined }[]> {
  const input = { name: id, query: { limit: leaseKeysMax } };
  const { keys, more } = await clientOf(context).call("GET /v1/leases/{id}", input, `show lease ${id}`);
  if (keys.length === 0 || more) {
    const reason = more ? `more than ${leaseKeysMax} keys` : "no keys";
    throw new ProaError("USAGE", `Cannot change the role ${role}: lease ${id} has ${reason}`, {
      hint: ["specify a key or a prefix; to list the keys: ", proa`lease ttl ${id} --keys`],
    });
  }
  const inSpace = await rightsInSpace(role, context);
  return keys.map((item) => {
    const bytes = bytesOfJson("key", item) ?? new Uint8Array();
    const right = inSpace.find((each) => Buffer.compare(bytesOfJson("key", each) ?? new Uint8Array(), bytes) === 0);
    return { key: jsonBytes("key", bytes), granted: right?.access };
  });
}

async function change({ name }: PermissionOptions, body: Json<"roleChange">, context: Context): Promise<void> {
  const role = await adminOf(context).changeRole(name, body);
  const shortForm = `rights=${role.rights.length}`; // scripts compare it
  context.output.confirmation(
    role,
    `ok role ${escapeName(name)} ${stdoutIsTerminal() ? permissionsText(role) : shortForm}`,
  );
}

/** A grant for a lease can add thousands of permissions, which `proa role show` lists. */
const permissionsShownMax = 10;

function permissionsText({ rights }: Json<"role">): string {
  const summary = `now has ${rights.length === 1 ? "1 permission" : `${rights.length} permissions`}`;
  if (rights.length === 0 || rights.length > permissionsShownMax) return summary;
  return `${summary}:\n${table(columns.slice(1), rights.map(permissionCells)).trimEnd()}`;
}

function spaceOf({ globals: { space } }: Context): { readonly space?: string } {
  return space === null ? {} : { space };
}

function rangeOf(
  subcommand: string,
  { key, end, prefix, lock, keyEncoding: encoding }: PermissionOptions,
): Record<string, string> {
  if (lock !== undefined) return { prefix: lockKeyPrefix(lock) };
  const begin = prefix === true ? key : prefix;
  if (begin !== undefined) {
    if (end === undefined && (prefix === true || key === undefined))
      return acceptedPrefixJson(parseBound({ text: begin, encoding, verb: subcommand }));
    throw usageError(`role ${subcommand}`, "--prefix and a key or range are mutually exclusive");
  }
  if (key === undefined || prefix === true) throw usageError(`role ${subcommand}`, "no keys were given");
  if (end === undefined) return jsonBytes("key", parseKey({ text: key, encoding, verb: subcommand }));
  const bounds = {
    start: parseBound({ text: key, encoding, verb: subcommand }),
    end: parseBound({ text: end, encoding, verb: subcommand }),
  };
  return { ...jsonBytes("start", bounds.start), ...jsonBytes("end", bounds.end) };
}

const columns = ["ROLE", "ACCESS", "KEYS", "SPACE"];

export async function ls(_request: unknown, context: Context): Promise<void> {
  const response = await adminOf(context).roles();
  context.output.result(response, () => table(columns, response.roles.flatMap(rowsOf)));
}

export async function show({ name }: RequestOf<"role show">, context: Context): Promise<void> {
  const role = await adminOf(context).role(name);
  context.output.result(role, () => table(columns, rowsOf(role)));
}

function rowsOf(role: Json<"role">): readonly (readonly string[])[] {
  const permissions = role.rights.map((permission) => [escapeName(role.name), ...permissionCells(permission)]);
  return permissions.length === 0 ? [[escapeName(role.name), "–", "–", "–"]] : permissions;
}

export async function remove({ name, yes }: RequestOf<"role rm">, context: Context): Promise<void> {
  await confirmAtTerminal({ yes }, context.output, () => removalQuestion(name, context));
  const response = await adminOf(context).removeRole(name);
  context.output.confirmation(response, `ok deleted role ${escapeName(name)}`);
}

/** Throws if the node would reject the removal. */
async function removalQuestion(name: string, context: Context): Promise<string> {
  const operation = `delete the role ${escapeName(name)}`;
  if (name === "root") throw new ProaError("INVALID_REQUEST", `Cannot ${operation}: it is built in`);
  await adminOf(context).role(name).catch(failAs(operation));
  return `Delete the role ${escapeName(name)}, and revoke it from all users?`;
}
