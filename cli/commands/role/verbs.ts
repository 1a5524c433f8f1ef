/** Implements `proa role`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { type KeyEncoding, typedBound, typedKey } from "../../input/key_encoding.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { rightText } from "./right_text.ts";
import { changeRules, type Json, readRules } from "../../../src/client/http/user_requests.ts";
import { jsonBytes } from "../../../src/client/keys/key_text.ts";

interface Keys {
  readonly name: string;
  readonly key: string | undefined;
  readonly end: string | undefined;
  readonly prefix: string | true | undefined;
  readonly keyEncoding: KeyEncoding;
}

export async function add({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await changeRules(clientOf(context), {
    method: "POST",
    path: "/v1/roles",
    doing: `add role ${name}`,
    body: { name },
  });
  context.output.confirmation(role, `ok role ${name}`);
}

export async function grant({ access, ...keys }: Keys & { readonly access: string }, context: Context): Promise<void> {
  await change(keys, { grant: [{ access, ...spaceOf(context), ...rangeOf("grant", keys) }] }, context);
}

export async function revoke(keys: Keys, context: Context): Promise<void> {
  await change(keys, { revoke: [{ ...spaceOf(context), ...rangeOf("revoke", keys) }] }, context);
}

async function change({ name }: Keys, body: Json, context: Context): Promise<void> {
  const doing = `change role ${name}`;
  const role = await changeRules(clientOf(context), { method: "PATCH", path: pathOf(name), doing, body });
  context.output.confirmation(role, `ok role ${name} rights=${(role["rights"] as readonly unknown[]).length}`);
}

function spaceOf({ globals: { space } }: Context): Json {
  return space === null ? {} : { space };
}

function rangeOf(verb: string, { key, end, prefix, keyEncoding: encoding }: Keys): Json {
  const begin = prefix === true ? key : prefix;
  if (begin !== undefined) {
    if (end === undefined && (prefix === true || key === undefined))
      return jsonBytes("prefix", typedBound({ text: begin, encoding, verb }));
    throw usageError(`role ${verb}`, "--prefix and a key or range are mutually exclusive");
  }
  if (key === undefined || prefix === true) throw usageError(`role ${verb}`, "no keys were given");
  if (end === undefined) return jsonBytes("key", typedKey({ text: key, encoding, verb }));
  const bounds = { start: typedBound({ text: key, encoding, verb }), end: typedBound({ text: end, encoding, verb }) };
  return { ...jsonBytes("start", bounds.start), ...jsonBytes("end", bounds.end) };
}

const columns = [{ title: "ROLE" }, { title: "ACCESS" }, { title: "KEYS" }, { title: "SPACE" }];

export async function ls(context: Context): Promise<void> {
  const answer = await readRules(clientOf(context), "/v1/roles", "list roles");
  context.output.result(answer, () => table(columns, (answer["roles"] as readonly Json[]).flatMap(rowsOf)));
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const role = await readRules(clientOf(context), pathOf(name), `show role ${name}`);
  context.output.result(role, () => table(columns, rowsOf(role)));
}

function rowsOf(role: Json): readonly (readonly string[])[] {
  const rights = (role["rights"] as readonly Json[]).map((right) => [String(role["name"]), ...rightText(right)]);
  return rights.length === 0 ? [[String(role["name"]), "–", "–", "–"]] : rights;
}

export async function remove({ name }: { readonly name: string }, context: Context): Promise<void> {
  const answer = await changeRules(clientOf(context), {
    method: "DELETE",
    path: pathOf(name),
    doing: `delete role ${name}`,
  });
  context.output.confirmation(answer, `ok deleted role ${name}`);
}

function pathOf(name: string): string {
  return `/v1/roles/${encodeURIComponent(name)}`;
}
