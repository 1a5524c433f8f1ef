/** `proa context import`: saves a connection file as a context, and selects it. Contacts no cluster. */
import { checkCertificates, connectionSummary } from "./connection_details.ts";
import { planReplacement, type Replacement } from "./renewal.ts";
import { warnIfOverridden } from "./subcommands.ts";
import { changeContexts, withImportedContext } from "../../client/context_store.ts";
import type { Context } from "../../context.ts";
import { readText } from "../../input/text_file.ts";
import { escapeControls } from "../../output/escape.ts";
import { warn } from "../../output/output.ts";
import type { RequestOf } from "../index.ts";
import { parseConnection } from "../../../src/client/connection_file.ts";
import { hintText, proa, ProaError } from "../../../src/lib/errors.ts";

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
  let plan: Replacement = { space: connection.space, warnings: [] };
  changeContexts(context, (all) => {
    if (replace) plan = planReplacement(all, name, connection);
    if (replace || !all.contexts.has(name))
      return withImportedContext(all, env, { name, endpoints, space: plan.space, user, password, ca, key, cert });
    const command = hintText(proa`context import ${file} ${request.name ? ["--name", name] : []} --replace`);
    throw new ProaError("ALREADY_EXISTS", `The context ${name} already exists`, {
      hint: `choose another name with --name, or overwrite it${file === "-" ? " with --replace" : `: ${command}`}`,
    });
  });
  output.confirmation(
    { name, current: true, endpoints, has_password: password !== undefined },
    `imported context ${name} (current): ${escapeControls(connectionSummary(connection))}`,
  );
  if (plan.space !== connection.space)
    output.note(`the context keeps its space ${String(plan.space)}; to change that, export with --space`);
  for (const warning of plan.warnings) warn(warning);
  warnIfOverridden(context);
}
