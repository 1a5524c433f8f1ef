/** Implements `proa user`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { newPassword } from "../../input/password.ts";
import { table } from "../../output/table.ts";
import { permissionCells } from "../role/permission_text.ts";
import { changeAccessPolicy, type Json, readAccessPolicy } from "../../../src/client/http/user_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";

interface PasswordRequest {
  readonly name: string;
  readonly noPassword: boolean;
}

export async function add(
  request: PasswordRequest & { readonly role: readonly string[] },
  context: Context,
): Promise<void> {
  const { name, password } = await passwordOf(request);
  const { role: roles } = request;
  const body = { name, password, roles };
  const user = await changeAccessPolicy(clientOf(context), {
    method: "POST",
    path: "/v1/users",
    operationName: `add user ${name}`,
    body,
  });
  context.output.confirmation(user, `ok user ${name} roles=${String(user["roles"])}`);
}

export async function passwd(request: PasswordRequest, context: Context): Promise<void> {
  const { name, password } = await passwordOf(request);
  const operationName = `change the password of ${name}`;
  const user = await changeAccessPolicy(clientOf(context), {
    method: "PATCH",
    path: pathOf(name),
    operationName,
    body: { password },
  });
  context.output.confirmation(user, `ok user ${name} ${password === null ? "has no password" : "has a new password"}`);
}

/** Splits `name:password`, or reads the password if the argument has none. */
async function passwordOf({
  name: typed,
  noPassword,
}: PasswordRequest): Promise<{ name: string; password: string | null }> {
  const colon = typed.indexOf(":");
  const name = colon === -1 ? typed : typed.slice(0, colon);
  if (noPassword && colon !== -1) throw new ProaError("USAGE", "A password cannot be combined with --no-password");
  if (noPassword) return { name, password: null };
  return { name, password: colon === -1 ? await newPassword(name) : typed.slice(colon + 1) };
}

export async function changeRoles(
  subcommand: "grant" | "revoke",
  { name, role }: { readonly name: string; readonly role: string },
  context: Context,
): Promise<void> {
  const operationName = subcommand === "grant" ? `grant role ${role} to ${name}` : `revoke role ${role} from ${name}`;
  const body = { [subcommand]: [role] };
  const user = await changeAccessPolicy(clientOf(context), {
    method: "PATCH",
    path: pathOf(name),
    operationName,
    body,
  });
  context.output.confirmation(user, `ok user ${name} roles=${String(user["roles"])}`);
}

export async function ls(context: Context): Promise<void> {
  const response = await readAccessPolicy(clientOf(context), "/v1/users", "list users");
  const users = response["users"] as readonly Json[];
  context.output.result(response, () =>
    table(
      [{ title: "USER" }, { title: "PASSWORD" }, { title: "ROLES" }],
      users.map(({ name, password, roles }) => [String(name), password === true ? "yes" : "no", String(roles)]),
    ),
  );
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const client = clientOf(context);
  const user = await readAccessPolicy(client, pathOf(name), `show user ${name}`);
  const roles = await Promise.all(
    (user["roles"] as readonly string[]).map((role) =>
      readAccessPolicy(client, `/v1/roles/${encodeURIComponent(role)}`, `show role ${role}`),
    ),
  );
  context.output.result({ ...user, rights: roles }, () => {
    const rows = roles.flatMap((role) =>
      (role["rights"] as readonly Json[]).map((permission) => [String(role["name"]), ...permissionCells(permission)]),
    );
    const head = `user ${name}${user["password"] === true ? "" : ", without a password"}\n`;
    return head + table([{ title: "ROLE" }, { title: "ACCESS" }, { title: "KEYS" }, { title: "SPACE" }], rows);
  });
}

export async function remove({ name }: { readonly name: string }, context: Context): Promise<void> {
  const response = await changeAccessPolicy(clientOf(context), {
    method: "DELETE",
    path: pathOf(name),
    operationName: `delete user ${name}`,
  });
  context.output.confirmation(response, `ok deleted user ${name}`);
}

function pathOf(name: string): string {
  return `/v1/users/${encodeURIComponent(name)}`;
}
