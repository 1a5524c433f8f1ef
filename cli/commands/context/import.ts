/** `proa context import`: saves a connection file as a context. Works without a response from the cluster. */
import { checkCertificates, connectionSummary, rejectExpired, serialOf } from "./connection_details.ts";
import { checkReplacement } from "./renewal.ts";
import { abandonedSerial, revocationAdvice, withProgressOf } from "./saved_certificate.ts";
import type { ContextState } from "../../../src/client/context/state.ts";
import { changeContexts, withImportedContext } from "../../../src/client/context/store.ts";
import { reportAtEnd } from "../../client/context_keeping.ts";
import type { Context } from "../../context.ts";
import { readText } from "../../input/text_file.ts";
import { escapeControls } from "../../output/escape.ts";
import type { RequestOf } from "../index.ts";
import { type Connection, connectionText, parseConnection } from "../../../src/client/connection_file.ts";
import { type Contexts, readContextState, type Variables } from "../../../src/client/contexts.ts";
import { overrideOfCurrent } from "../../../src/client/variable_conflicts.ts";
import { asProaError, hintText, proa, ProaError, unlessFailed } from "../../../src/lib/errors.ts";

type ImportRequest = RequestOf<"context import">;

interface Plan {
  readonly connection: Connection;
  readonly use: boolean;
  /** Whether the context has come from this file, and only continues. */
  readonly isRepeated: boolean;
  readonly state: ContextState;
  /** The serial number of the certificate that the replaced context had. */
  readonly abandoned: string | null;
  readonly notes: readonly string[];
}

/** A CA file may be a whole trust store. Bytes. */
const fileBytesMax = 8 * 1024 * 1024;

export function importContext(request: ImportRequest, context: Context): void {
  const { env, output } = context;
  const text = readText(request.file, { what: "the connection file", bytesMax: fileBytesMax });
  const given = parseConnection(text, `import ${sourceOf(request)}`);
  checkCertificates(given, sourceOf(request));
  const { name = given.name } = request;
  let plan: Plan = {
    connection: given,
    use: false,
    isRepeated: false,
    state: { checksum: "" },
    abandoned: null,
    notes: [],
  };
  let after: Contexts;
  try {
    after = changeContexts(env, (all) => {
      plan = planOf(request, given, all, env);
      const { endpoints, space, user, password, ca, cert, key } = plan.connection;
      return withImportedContext(all, env, { name, endpoints, space, user, password, ca, key, cert }, plan);
    });
  } catch (error) {
    throw withLostCertificate(asProaError(error), request, given);
  }

  const { connection, abandoned, notes } = plan;
  const { endpoints, password } = connection;
  const current = after.current === name;
  output.confirmation(
    {
      name,
      current,
      endpoints,
      has_password: password !== undefined,
      ...(abandoned !== null && { replaced_serial: abandoned }),
    },
    `imported context ${name}${current ? " (current)" : ""}: ${escapeControls(connectionSummary(connection))}`,
  );
  for (const note of notes) output.note(escapeControls(note));
  if (abandoned !== null) output.note(revocationAdvice("the replaced certificate", abandoned));
  // The next command reports an unusable variable itself.
  const variable = current ? unlessFailed(() => overrideOfCurrent(after, env)) : null;
  if (variable !== null) output.note(`warning: ${variable} is set and overrides the current context`);
  // A rotation must wait for a standby too, which may run no command for months.
  if (connection.cert !== undefined) reportAtEnd(name, context);
}

function sourceOf({ file }: ImportRequest): string {
  return file === "-" ? "stdin" : file;
}

function planOf(request: ImportRequest, given: Connection, all: Contexts, env: Variables): Plan {
  const { name = given.name, replace } = request;
  const replaced = all.contexts.get(name);
  if (replaced !== undefined && !replace) throw takenError(request, name);
  const known = replaced === undefined ? null : readContextState({ env, name });
  const renewed = replaced === undefined ? null : withProgressOf(replaced, known, given);
  const connection = { ...(renewed ?? given), space: given.space ?? replaced?.space };
  rejectExpired(connection, sourceOf(request));
  const notes = replace ? [...checkReplacement(all, request.name, connection)] : [];
  if (connection.space !== given.space)
    notes.unshift(`the context keeps its space ${String(connection.space)}; to change that, export with --space`);
  if (renewed !== null && connectionText(renewed) !== connectionText(given))
    notes.push("the context is newer than this file, and keeps its certificate, CA and endpoints");
  const fresh = { machine: known?.machine, former: known?.former, members: given.members, checksum: "" };
  return {
    connection,
    isRepeated: renewed !== null,
    state: { ...((renewed && known) ?? fresh), follows: true, substitutions: undefined },
    // A replacement may run unattended, and must not redirect the commands of this machine.
    use: !replace || (replaced === undefined && all.current === null),
    abandoned: replaced === undefined ? null : abandonedSerial(replaced, connection),
    notes,
  };
}

function takenError({ file, name: givenName }: ImportRequest, name: string): ProaError {
  const command = hintText(proa`context import ${file} ${givenName ? ["--name", name] : []} --replace`);
  return new ProaError("ALREADY_EXISTS", `The context ${name} already exists`, {
    hint: `choose another name with --name, or overwrite it${file === "-" ? " with --replace" : `: ${command}`}`,
  });
}

/** A pipe may have carried the only copy of a new key. */
function withLostCertificate(error: ProaError, { file }: ImportRequest, { cert, renewable }: Connection): ProaError {
  if (file !== "-" || cert === undefined || renewable === undefined || error.code === "TLS_FAILED") return error;
  const advice = revocationAdvice("the certificate from stdin", serialOf(cert));
  return error.with({ hint: error.hint ? [...error.hintParts, `; ${advice}`] : advice });
}
