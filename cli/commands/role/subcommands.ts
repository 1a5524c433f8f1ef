/** Implements `proa role`. */
import type { Context } from "../../context.ts";
import { type KeyEncoding, parseBound, parseKey } from "../../input/key_encoding.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { permissionCells } from "./permission_text.ts";
import { jsonBytes } from "../../../src/client/keys/key_text.ts";
import { adminOf } from "../../client/client.ts";
import type { Json } from "../../../src/api/types.ts";

interface PermissionOptions {
  readonly name: string;
  readonly key: string | undefined;
  readonly end: string | undefined;
  readonly prefix: string | true | undefined;
  readonly keyEncoding: KeyEncoding;
}

export async function add({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await adminOf(context).addRole({ name });
  context.output.confirmation(role, `ok role ${name}`);
}

export async function grant(
  { access, ...keys }: PermissionOptions & { readonly access: Json<"role">["rights"][number]["access"] },
  context: Context,
): Promise<void> {
  await change(keys, { grant: [{ access, ...spaceOf(context), ...rangeOf("grant", keys) }] }, context);
}

export async function revoke(keys: PermissionOptions, context: Context): Promise<void> {
  await change(keys, { revoke: [{ ...spaceOf(context), ...rangeOf("revoke", keys) }] }, context);
}

async function change({ name }: PermissionOptions, body: Json<"roleChange">, context: Context): Promise<void> {
  const role = await adminOf(context).changeRole(name, body);
  context.output.confirmation(role, `ok role ${name} rights=${role.rights.length}`);
}

function spaceOf({ globals: { space } }: Context): { readonly space?: string } {
  return space === null ? {} : { space };
}

function rangeOf(
  subcommand: string,
  { key, end, prefix, keyEncoding: encoding }: PermissionOptions,
): Record<string, string> {
  const begin = prefix === true ? key : prefix;
  if (begin !== undefined) {
    if (end === undefined && (prefix === true || key === undefined))
      return jsonBytes("prefix", parseBound({ text: begin, encoding, verb: subcommand }));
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

const columns = [{ title: "ROLE" }, { title: "ACCESS" }, { title: "KEYS" }, { title: "SPACE" }];

export async function ls(context: Context): Promise<void> {
  const response = await adminOf(context).roles();
  context.output.result(response, () => table(columns, response.roles.flatMap(rowsOf)));
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await adminOf(context).role(name);
  context.output.result(role, () => table(columns, rowsOf(role)));
}

function rowsOf(role: Json<"role">): readonly (readonly string[])[] {
  const permissions = role.rights.map((permission) => [role.name, ...permissionCells(permission)]);
  return permissions.length === 0 ? [[role.name, "–", "–", "–"]] : permissions;
}

export async function remove({ name }: { readonly name: string }, context: Context): Promise<void> {
  const response = await adminOf(context).removeRole(name);
  context.output.confirmation(response, `ok deleted role ${name}`);
}
