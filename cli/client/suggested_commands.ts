/** Makes the commands in hints and findings go to the same cluster as the command that printed them. */
import { ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import type { Context } from "../context.ts";
import { stdoutIsTerminal } from "../output/output.ts";
import { connectionFlags } from "./connection_options.ts";
import { usesContext } from "./contexts.ts";

/** Adds the connection flags to each client command in `text`. Only at a terminal: scripts get a constant text. */
export function withConnection(text: string, context: Context, omitted: readonly string[] = []): string {
  if (!stdoutIsTerminal() || context.output.mode !== "table") return text;
  const flags = connectionFlags(context);
  const skipped = [...omitted, ...text.split(" ")].map((word) => (word === "-e" ? "--endpoints" : word));
  return text.replaceAll(/(?<=^| )proa(?= ([a-z]+)(?: ([a-z-]+))?)/g, (program, first: string, second?: string) => {
    const command = context.commands.find(({ path }) => path[0] === first && (path[1] ?? second) === second);
    if (command === undefined || !usesContext(command.path, {})) return program;
    const isWanted = (flag = ""): boolean =>
      !skipped.includes(flag) && (flag !== "--space" || command.inSpace === true);
    return quoteLine([program, ...flags.filter((_, at) => isWanted(flags[at - (at % 2)]))]);
  });
}

/** The same error, with {@link withConnection} applied to its hint. */
export function withConnectionHint(error: unknown, context: Context): unknown {
  if (!(error instanceof ProaError) || error.hint === undefined) return error;
  const omitted = error.code === "FORBIDDEN" || error.code === "UNAUTHORIZED" ? ["--user"] : []; // another user must act
  const hint = withConnection(error.hint, context, omitted);
  return Object.assign(error, { hint: withoutOwnPassword(hint, context) });
}

/** A command for another user would be sent with this user's PROA_PASSWORD, instead of asking for the right password. */
function withoutOwnPassword(hint: string, { env, globals, output }: Context): string {
  const suggested = / --user (\S+)$/.exec(hint)?.[1];
  const isOtherUser = suggested !== undefined && globals.user !== null && suggested !== globals.user.split(":")[0];
  if (!isOtherUser || env["PROA_PASSWORD"] === undefined || !stdoutIsTerminal() || output.mode !== "table") return hint;
  return hint.replace(/(: |&& )proa /g, "$1env -u PROA_PASSWORD proa ");
}
