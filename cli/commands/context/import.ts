/** `proa context import`: saves a connection file as a context. Contacts no cluster. */
import { checkCertificates, connectionSummary } from "./connection_details.ts";
import { checkReplacement } from "./renewal.ts";
import { changeContexts, withImportedContext } from "../../client/context_store.ts";
import type { Context } from "../../context.ts";
import { readText } from "../../input/text_file.ts";
import { escapeControls } from "../../output/escape.ts";
import type { RequestOf } from "../index.ts";
import { parseConnection } from "../../../src/client/connection_file.ts";
import { overrideOfCurrent } from "../../../src/client/variable_conflicts.ts";
import { hintText, proa, ProaError, unlessFailed } from "../../../src/lib/errors.ts";

/** A CA file may be a whole trust store. Bytes. */
const fileBytesMax = 8 * 1024 * 1024;

export function importContext({ file, replace, ...request }: RequestOf<"context import">, context: Context): void {
  const { env, output } = context;
  const text = readText(file, { what: "the connection file", bytesMax: fileBytesMax });
  const source = file === "-" ? "stdin" : file;
  const connection = parseConnection(text, `import ${source}`);
  checkCertificates(connection, source);
  const { name = connection.name } = request;
  const { endpoints, user, password, ca, cert, key } = connection;
  let { space } = connection;
  let notes: readonly string[] = [];
  const after = changeContexts(context, (all) => {
    const replaced = all.contexts.get(name);
    if (replace) notes = checkReplacement(all, request.name, connection);
    space = connection.space ?? replaced?.space;
    // A renewal may run unattended, and must not redirect the commands of this machine.
    const use = !replace || (replaced === undefined && all.current === null);
    if (replace || replaced === undefined)
      return withImportedContext(all, env, { name, endpoints, space, user, password, ca, key, cert }, { use });
    const command = hintText(proa`context import ${file} ${request.name ? ["--name", name] : []} --replace`);
    throw new ProaError("ALREADY_EXISTS", `The context ${name} already exists`, {
      hint: `choose another name with --name, or overwrite it${file === "-" ? " with --replace" : `: ${command}`}`,
    });
  });
  const current = after.current === name;
  output.confirmation(
    { name, current, endpoints, has_password: password !== undefined },
    `imported context ${name}${current ? " (current)" : ""}: ${escapeControls(connectionSummary(connection))}`,
  );
  if (space !== connection.space)
    output.note(`the context keeps its space ${String(space)}; to change that, export with --space`);
  for (const note of notes) output.note(escapeControls(note));
  // The next command reports an unusable variable itself.
  const variable = current ? unlessFailed(() => overrideOfCurrent(after, env)) : null;
  if (variable !== null) output.note(`warning: ${variable} is set and overrides the current context`);
}
