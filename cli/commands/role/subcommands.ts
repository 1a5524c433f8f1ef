/** Implements `proa role`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { type KeyEncoding, parseBound, parseKey } from "../../input/key_encoding.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { permissionCells } from "./permission_text.ts";
import { changeAccessPolicy, type Json, readAccessPolicy } from "../../../src/client/http/user_requests.ts";
import { jsonBytes } from "../../../src/client/keys/key_text.ts";

interface PermissionOptions {
  readonly name: string;
  readonly key: string | undefined;
  readonly end: string | undefined;
  readonly prefix: string | true | undefined;
  readonly keyEncoding: KeyEncoding;
}

export async function add({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await changeAccessPolicy(clientOf(context), {
    method: "POST",
    path: "/v1/roles",
    operationName: `add role ${name}`,
    body: { name },
  });
  context.output.confirmation(role, `ok role ${name}`);
}

export async function grant(
  { access, ...keys }: PermissionOptions & { readonly access: string },
  context: Context,
): Promise<void> {
  await change(keys, { grant: [{ access, ...spaceOf(context), ...rangeOf("grant", keys) }] }, context);
}

export async function revoke(keys: PermissionOptions, context: Context): Promise<void> {
  await change(keys, { revoke: [{ ...spaceOf(context), ...rangeOf("revoke", keys) }] }, context);
}

async function change({ name }: PermissionOptions, body: Json, context: Context): Promise<void> {
  const operationName = `change role ${name}`;
  const role = await changeAccessPolicy(clientOf(context), {
    method: "PATCH",
    path: pathOf(name),
    operationName,
    body,
  });
  context.output.confirmation(role, `ok role ${name} rights=${(role["rights"] as readonly unknown[]).length}`);
}

function spaceOf({ globals: { space } }: Context): Json {
  return space === null ? {} : { space };
}

function rangeOf(subcommand: string, { key, end, prefix, keyEncoding: encoding }: PermissionOptions): Json {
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
  const response = await readAccessPolicy(clientOf(context), "/v1/roles", "list roles");
  context.output.result(response, () => table(columns, (response["roles"] as readonly Json[]).flatMap(rowsOf)));
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await readAccessPolicy(clientOf(context), pathOf(name), `show role ${name}`);
  context.output.result(role, () => table(columns, rowsOf(role)));
}

function rowsOf(role: Json): readonly (readonly string[])[] {
  const permissions = (role["rights"] as readonly Json[]).map((permission) => [
    String(role["name"]),
    ...permissionCells(permission),
  ]);
  return permissions.length === 0 ? [[String(role["name"]), "–", "–", "–"]] : permissions;
}

export async function remove({ name }: { readonly name: string }, context: Context): Promise<void> {
  const response = await changeAccessPolicy(clientOf(context), {
    method: "DELETE",
    path: pathOf(name),
    operationName: `delete role ${name}`,
  });
  context.output.confirmation(response, `ok deleted role ${name}`);
}

function pathOf(name: string): string {
  return `/v1/roles/${encodeURIComponent(name)}`;
}
