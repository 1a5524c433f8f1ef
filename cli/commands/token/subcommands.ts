/** Implements `proa token`. */
import { type JoinToken, parseJoinToken } from "../../../src/auth/join_token.ts";
import { changeAccessPolicy, type Json, readAccessPolicy } from "../../../src/client/http/user_requests.ts";
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { readText } from "../../input/text_file.ts";
import { table } from "../../output/table.ts";

const path = "/v1/join/tokens";

export async function create(
  { ttl, fromFile }: { readonly ttl: number; readonly fromFile: string | undefined },
  context: Context,
): Promise<void> {
  const body = { ttl_ms: ttl, ...(fromFile !== undefined && { token: readTokenFile(fromFile).text }) };
  const created = await changeAccessPolicy(clientOf(context), {
    method: "POST",
    path,
    operationName: "create a join token",
    body,
  });
  if (fromFile === undefined) context.output.result(created, () => `${String(created["token"])}\n`);
  else context.output.confirmation(created, `ok registered join token ${String(created["id"])}`);
}

export async function ls(context: Context): Promise<void> {
  const response = await readAccessPolicy(clientOf(context), path, "list join tokens");
  const rows = (response["tokens"] as readonly Json[]).map(({ id, expires_at: expiresAt, expired }) => [
    String(id),
    typeof expiresAt === "string" ? expiresAt : "never",
    expired === true ? "expired" : "valid",
  ]);
  context.output.result(response, () => table([{ title: "ID" }, { title: "EXPIRES" }, { title: "STATE" }], rows));
}

export async function revoke({ token }: { readonly token: string }, context: Context): Promise<void> {
  const id = /^\w{1,12}$/.test(token.trim()) ? token.trim().toLowerCase() : parseJoinToken(token).id;
  const request = { method: "DELETE", path: `${path}/${id}`, operationName: "revoke the join token" } as const;
  context.output.confirmation(await changeAccessPolicy(clientOf(context), request), `ok revoked join token ${id}`);
}

/** Throws USAGE if the file cannot be read or holds no token. */
export function readTokenFile(file: string): JoinToken {
  return parseJoinToken(readText(file, { what: "the join token", bytesMax: 16 * 1024 }));
}
