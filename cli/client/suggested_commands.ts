/** Makes the commands in hints and findings go to the same cluster as the command that printed them. */
import { type Hint, hintText, ProaError } from "../../src/lib/errors.ts";
import { quoteLine } from "../../src/lib/shell_quote.ts";
import type { Context } from "../context.ts";
import { stderrIsTerminal, stdoutIsTerminal } from "../output/output.ts";
import { connectionFlags, connectionFlagsForOthers } from "./connection_options.ts";
import { usesContext } from "./contexts.ts";

/** Adds the connection flags to each client command in `text`. Only at a terminal: scripts get a constant text. */
export function withConnection(
  text: string,
  context: Context,
  {
    omitted = [],
    flagsOf = connectionFlags,
    isTerminal = stdoutIsTerminal(),
  }: {
    readonly omitted?: readonly string[];
    readonly flagsOf?: typeof connectionFlags;
    readonly isTerminal?: boolean;
  } = {},
): string {
  if (!isTerminal || context.output.mode !== "table") return text;
  const flags = flagsOf(context);
  const skipped = [...omitted, ...text.split(" ")].map((word) => (word === "-e" ? "--endpoints" : word));
  return text.replaceAll(/(?<=^|[ (])proa(?= ([a-z]+)(?: ([a-z-]+))?)/g, (program, first: string, second?: string) => {
    const command = context.commands.find(({ path }) => path[0] === first && (path[1] ?? second) === second);
    if (command === undefined || !usesContext(command.path, {})) return program;
    if (command.path.join(" ") === "context export") return program; // it runs on a host, with the host's context
    const isWanted = (flag = ""): boolean =>
      !skipped.includes(flag) && (flag !== "--space" || command.inSpace === true);
    return quoteLine([program, ...flags.filter((_, at) => isWanted(flags[at - (at % 2)]))]);
  });
}

/** Prints a note that suggests a command. */
export function noteCommand(text: Hint, context: Context): void {
  context.output.note(withConnection(hintText(text), context, { isTerminal: stderrIsTerminal() }));
}

/** The same error, with the names that the user typed and the connection flags in its hint. `args` are the command's. */
export function withConnectionHint(error: unknown, context: Context, args: Readonly<Record<string, unknown>>): unknown {
  if (!(error instanceof ProaError) || error.hint === undefined) return error;
  const isUnauthorized = error.code === "UNAUTHORIZED";
  const isForOthers = error.code === "FORBIDDEN" || (isUnauthorized && /proa (?:user|role) /.test(error.hint));
  const hint = withConnection(withNames(error.hint, context, args), context, {
    omitted: isUnauthorized ? ["--user"] : [],
    flagsOf: isForOthers ? connectionFlagsForOthers : connectionFlags,
    isTerminal: stderrIsTerminal(),
  });
  return Object.assign(error, { hint: withoutOwnPassword(hint, context) });
}

/** A node writes its hints for all clients, so they have placeholders for names that this command knows. */
function withNames(hint: string, { globals }: Context, { key }: Readonly<Record<string, unknown>>): string {
  const user = globals.user?.split(":")[0];
  const names: readonly (readonly [placeholder: RegExp, name: unknown])[] = [
    [/(?<=proa space create )NAME/, globals.space],
    [/(?<=proa user passwd |proa auth token --user )NAME/, user],
    [/(?<=proa kv get --json )KEY/, key],
  ];
  return names.reduce(
    (text, [placeholder, name]) =>
      typeof name === "string"
        ? text.replace(placeholder, () => quoteLine(name.startsWith("-") ? ["--", name] : [name]))
        : text,
    hint,
  );
}

/** A command for another user would be sent with this user's PROA_PASSWORD, instead of asking for the right password. */
function withoutOwnPassword(hint: string, { env, globals, output }: Context): string {
  const suggested = / --user (\S+)$/.exec(hint)?.[1];
  const isOtherUser = suggested !== undefined && globals.user !== null && suggested !== globals.user.split(":")[0];
  if (!isOtherUser || env["PROA_PASSWORD"] === undefined || !stderrIsTerminal() || output.mode !== "table") return hint;
  return hint.replace(/(: |&& )proa /g, "$1env -u PROA_PASSWORD proa ");
}
