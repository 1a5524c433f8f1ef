/** Finds the variables that would send a command to another cluster or space than the user has meant. */
import { splitEndpoints } from "../api/endpoints.ts";
import { ProaError } from "../lib/errors.ts";
import { unsetCommand } from "../lib/text/shell_quote.ts";
import { parseConnection } from "./connection_file.ts";
import {
  connectionVariable,
  contextNamed,
  type Contexts,
  contextsFile,
  foreignEndpoints,
  readContexts,
  variableIn,
} from "./contexts.ts";
import type { SavedContext, Variables } from "./contexts.ts";
import { parentIn, parentVariable, type Target } from "./parent_command.ts";

/**
 * Throws USAGE if PROA_SPACE or PROA_CONTEXT is empty and nothing else decides in its place. `export PROA_SPACE=$UNSET` must
 * not select the default.
 */
export function rejectEmptyVariables(target: Target, env: Variables): void {
  const isEmpty = (name: string): boolean => env[name]?.trim() === "";
  const refusal = (name: string, subject: string): ProaError =>
    new ProaError("USAGE", `Cannot use ${name}: it is empty`, {
      hint: `set it to the name of a ${subject}; to connect without it, run: ${unsetCommand(name)}`,
    });
  const { context, endpoints, clusterId, space } = target;
  if (isEmpty("PROA_CONTEXT") && (context ?? clusterId ?? variableIn(env, connectionVariable)) === undefined) {
    // Beside endpoints, the current context may still select the space and the user.
    const hasEndpoints = (endpoints ?? variableIn(env, "PROA_ENDPOINTS")) !== undefined;
    if (!hasEndpoints || readContexts(env).current !== null) throw refusal("PROA_CONTEXT", "context");
  }
  if (!isEmpty("PROA_SPACE") || space !== undefined) return;
  if (context === undefined || contextNamed(readContexts(env), context).space === undefined)
    throw refusal("PROA_SPACE", "space");
}

/** Throws USAGE if a variable contradicts the context that `target` names, and no other field of `target` decides. */
export function rejectContradictedContext({ context, endpoints, clusterId, space }: Target, env: Variables): void {
  // Variables beside PROA_CONTEXT are meant for that context, as in `proa shell`.
  if (context === undefined || context === variableIn(env, "PROA_CONTEXT")) return;
  const saved = readContexts(env).contexts.get(context);
  if (saved === undefined) return; // `proa wait` waits for such a context
  const variable = contradictionOf(saved, context, {
    ...env,
    ...((endpoints ?? clusterId) !== undefined && { PROA_ENDPOINTS: undefined }),
    ...(space !== undefined && { PROA_SPACE: undefined }),
  });
  if (variable === null) return;
  const [subject, flag] = variable === "PROA_SPACE" ? ["space", "--space"] : ["cluster", "--endpoints"];
  throw new ProaError("USAGE", `Cannot choose a ${subject}: ${variable} contradicts the context ${context}`, {
    hint: `name the ${subject} with ${flag}, or run: ${unsetCommand(variable)}`,
  });
}

/** The variable that would lead a command without flags elsewhere than to the current context; null if there is none. */
export function overrideOfCurrent(all: Contexts, env: Variables): string | null {
  const saved = all.current === null ? null : contextNamed(all, all.current);
  const name = all.current ?? "";
  const parent = parentIn(env);
  if (parent?.contextsFile === contextsFile(env) && parent.context !== all.current) return parentVariable;
  if ((variableIn(env, "PROA_CONTEXT") ?? all.current) !== all.current) return "PROA_CONTEXT";
  const text = variableIn(env, connectionVariable);
  if (text !== undefined) {
    const { endpoints, space = "default" } = parseConnection(text, `use ${connectionVariable}`);
    const isForeign = saved === null || foreignEndpoints(endpoints, saved, { env, name }).length > 0;
    if (isForeign || space !== (saved.space ?? "default")) return connectionVariable;
  }
  return saved === null ? null : contradictionOf(saved, name, env);
}

/** A context without a space leaves that choice to PROA_SPACE. */
function contradictionOf(saved: SavedContext, name: string, env: Variables): "PROA_ENDPOINTS" | "PROA_SPACE" | null {
  const listed = variableIn(env, "PROA_ENDPOINTS");
  if (listed !== undefined && foreignEndpoints(splitEndpoints(listed), saved, { env, name }).length > 0)
    return "PROA_ENDPOINTS";
  return saved.space === undefined || saved.space === (variableIn(env, "PROA_SPACE") ?? saved.space)
    ? null
    : "PROA_SPACE";
}
