/** Implements `proa token`. */
import { type JoinToken, parseJoinToken } from "../../../src/auth/join_token.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { readText } from "../../input/text_file.ts";
import { requirePrivateOutput } from "../../output/private_output.ts";
import { table } from "../../output/table.ts";
import { adminOf } from "../../client/admin.ts";
import type { RequestOf } from "../index.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { readOnce } from "../../../src/lib/files/pipes.ts";

export async function create({ ttl, fromFile }: RequestOf<"token create">, context: Context): Promise<void> {
  const body = { ttl_ms: ttl, ...(fromFile !== undefined && { token: readTokenFile(fromFile).text }) };
  if (fromFile === undefined) requirePrivateOutput("create a join token", context.output);
  const created = await adminOf(context).createJoinToken(body);
  if (fromFile === undefined) context.output.result(created, () => `${created.token}\n`);
  else context.output.confirmation(created, `ok registered join token ${created.id}`);
}

export async function ls(_request: unknown, context: Context): Promise<void> {
  const response = await adminOf(context).joinTokens();
  const rows = response.tokens.map(({ id, expires_at, expired }) => [
    id,
    expires_at ?? "never",
    expired ? "expired" : "valid",
  ]);
  context.output.result(response, () => table(["ID", "EXPIRES", "STATE"], rows));
}

export async function revoke({ token, yes }: RequestOf<"token revoke">, context: Context): Promise<void> {
  const id = /^\w{1,12}$/.test(token.trim()) ? token.trim().toLowerCase() : parseJoinToken(token).id;
  await confirmAtTerminal({ yes }, context.output, async () => {
    const operation = `revoke the join token ${id}`;
    const { tokens } = await adminOf(context).joinTokens().catch(failAs(operation));
    if (tokens.some((each) => each.id === id)) return `Revoke the join token ${id}, so that no host can join with it?`;
    throw new ProaError("NOT_FOUND", `Cannot ${operation}: it does not exist`, { hint: proa`token ls` });
  });
  context.output.confirmation(await adminOf(context).revokeJoinToken(id), `ok revoked join token ${id}`);
}

/** Throws USAGE if the file cannot be read or holds no token. */
export function readTokenFile(file: string): JoinToken {
  return parseJoinToken(readOnce(file, () => readText(file, { what: "the join token", bytesMax: 16 * 1024 })));
}
