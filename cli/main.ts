/** Parses and runs one command line, and ends the process with its exit status. */
import { runCommand } from "./commands/implementations.ts";
import { allCommands, parseArguments } from "./commands/load.ts";
import { printVersion } from "./commands/version.ts";
import { anonymous, type Context, createContext, type Environment, type Globals } from "./context.ts";
import { type GlobalInput, resolveGlobals } from "./parser/global_options.ts";
import { connectionSettings, globalsInContext } from "./client/contexts.ts";
import { errorReport, isNegativeAnswer } from "./output/error_report.ts";
import { type ArgumentSpecs, type Command, type Input, type OptionSpecs, traitsOf } from "./parser/command.ts";
import { asksForJson, fullPath, parseCommandLine, type Invocation } from "./parser/command_line.ts";
import { helpCommand } from "./parser/usage_error.ts";
import { rejectReturnsInVariables } from "./parser/carriage_returns.ts";
import { err, out, stdoutReader, warn, warnings } from "./output/output.ts";
import { noteDestination } from "./client/destination.ts";
import { preferRealNode } from "./client/endpoints.ts";
import type { Selection } from "./client/required_cluster.ts";
import { finishKeeping, keepContext } from "./client/context_keeping.ts";
import { securityOf } from "./client/security.ts";
import { exitOnStopSignals, handleByDefault } from "./process/stop_signals.ts";
import { onLostAccess } from "../src/lib/files/acl.ts";
import { unreachable } from "../src/lib/assert.ts";
import { ProaError, unlessFailed } from "../src/lib/errors.ts";
import type { Runtime } from "../src/runtime/runtime.ts";
import { connectionVariable, needsConnectionVariable, readContexts } from "../src/client/contexts.ts";
import { parentVariable, withParentTarget } from "../src/client/parent_command.ts";
import { rejectContradictedContext, rejectEmptyVariables } from "../src/client/variable_conflicts.ts";
import { coversAllSpaces } from "../src/lib/messages/connected_command.ts";
import type { Authentication } from "../src/client/credentials.ts";
import { firstError } from "../src/lib/system_errors.ts";

/** Reports `error` and exits. `hosts` is the line with the hosts of the members. */
type Fail = (error: unknown, hosts?: string | null) => never;

/** Runs the command line of this process and ends it; never returns. */
export async function main(runtime: Runtime): Promise<never> {
  // The name of a link is in argv0 for the executable, and in argv[1] for a script.
  const isEtcd = [process.argv0, process.argv[1] ?? ""].some((path) => /(?:^|[/\\])etcd(?:\.exe)?$/.test(path));
  const argv = [...(isEtcd ? ["etcd"] : []), ...process.argv.slice(2)];
  const env = process.env;
  const wantsJson = (): boolean => asksForJson(argv) ?? ["json", "jsonl"].includes(env["PROA_OUTPUT"] ?? "");
  warnings.asJson = wantsJson;
  onLostAccess(warn);
  const fail: Fail = (error, hosts) => {
    const report = errorReport(firstError(error), wantsJson(), hosts);
    err(report.text);
    process.exit(report.exit);
  };
  try {
    const isLossy = argv.some((word) => word.includes("\uFFFD"));
    const exactArgv = isLossy ? (await runtime.launcher()).exactArguments(argv) : argv;
    const invocation = await parseArguments(argv, exactArgv);
    if (invocation.kind === "run" && startsProgram(invocation.command, invocation.input)) await runtime.launcher();
    if (invocation.kind === "run" && traitsOf(invocation.command, invocation.input).queuesOutput)
      (await import("./output/queued_output.ts")).queueOutput({ appends: invocation.command.runsNode === true });
    // A node may re-execute itself, which would discard a signal that is caught but not yet handled.
    if (invocation.kind !== "run" || invocation.command.runsNode !== true) exitOnStopSignals();
    for (const event of ["uncaughtException", "unhandledRejection"]) handleByDefault(event, (error) => fail(error));
    await runInvocation(invocation, { runtime, env, startedAt: performance.now(), wantsJson }, fail);
  } catch (error) {
    fail(error);
  }
  process.exit(0);
}

interface ProcessContext {
  readonly runtime: Runtime;
  readonly env: Environment;
  readonly startedAt: number;
  /** Whether stderr is read by a program. */
  readonly wantsJson: () => boolean;
}

async function runInvocation(invocation: Invocation, processContext: ProcessContext, fail: Fail): Promise<void> {
  switch (invocation.kind) {
    case "run": {
      const { command, input } = invocation;
      rejectReturnsInVariables(processContext.env);
      const globals = withParentFlags(invocation, processContext.env);
      const { env, note } = await selectionFor({ ...invocation, globals }, processContext.env);
      const isServer = command.timeLimit === "served";
      const traits = traitsOf(command, input);
      if (traits.endsWithReader) stdoutReader.onClosed = () => process.exit(0);
      const ignoredVariables = {
        ...(isServer && { PROA_TIMEOUT: "" }),
        ...(command.inSpace !== true && { PROA_SPACE: "" }),
      };
      const given = resolveGlobals(globals, { ...env, ...ignoredVariables });
      if (traits.connects) checkVariables(invocation, globals, env);
      const isInContext = globals.context !== undefined || traits.connects;
      const resolve = (): Globals => (isInContext ? globalsInContext(given, env, globals.context) : given);
      const request = { env, name: globals.context };
      // A context may still be saved, but a variable never changes.
      const waits =
        command.waitsForContext === true && !needsConnectionVariable(connectionSettings(given, request.env), request);
      // The names come first: a context that a starting node saves between the two reads must count as new.
      const earlierContexts = waits ? new Set(unlessFailed(() => readContexts(env).contexts.keys())) : undefined;
      const resolved = waits ? (unlessFailed(resolve) ?? given) : resolve();
      const space = command.inSpace === true ? resolved.space : null;
      let context = createContext({ ...processContext, env, globals: { ...resolved, space } });
      if (note !== null) context.output.note(note);
      if (resolved.context !== undefined) context.output.trace(`using context ${resolved.context}`);
      if (resolved.connection !== undefined) context.output.trace(`using ${connectionVariable}`);
      const { timeoutMs } = context.globals;
      let stopTimer: (() => void) | undefined;
      if (command.timeLimit !== "step" && timeoutMs !== null) {
        const { enforceTimeout } = await import("./process/time_limit.ts");
        stopTimer = enforceTimeout(context, timeoutMs, input.options["detach"] === true);
      }
      if (isInContext && traits.runsLong) context.runtime.shortenDnsCache?.();
      if (isInContext) await preferRealNode(context);
      try {
        const credentials = await authenticate(context, { ...traits, isNode: command.runsNode === true });
        const signedIn = { ...credentials, clusterId: globals.clusterId };
        const authentication =
          traits.connects && command.runsNode !== true ? await keepContext(signedIn, context) : signedIn;
        const flags = { credentialFlags: globals, explicitSpace: invocation.globals.space };
        context = { ...context, ...flags, authentication, resolveGlobals: resolve, earlierContexts };
        if (startsProgram(command, input)) {
          const { jobVariables } = await import("./process/job_variables.ts");
          context = { ...context, env: { ...env, ...jobVariables(globals, context, processContext.env) } };
        }
        if (command.timeLimit === "own") stopTimer?.();
        await runCommand(command, input, context);
        if (traits.connects && command.readsOnly !== true && !traits.queuesOutput)
          noteDestination(context, command.inSpace === true);
        return await finishKeeping(context, stopTimer);
      } catch (error) {
        if (!(error instanceof ProaError)) throw error;
        await finishKeeping(context, stopTimer);
        const { quiet, mode } = context.output;
        if (quiet && mode === "table" && isNegativeAnswer(error, command)) process.exit(error.exit);
        const { explain } = await import("./client/error_hints.ts");
        const hasTypedEndpoints = globals.endpoints !== undefined;
        const failed = { ...input, declared: command, context, isClient: isInContext, hasTypedEndpoints };
        const explained = await explain(error, failed);
        stopTimer?.(); // the search for the hosts must not turn this failure into a timeout
        const { hostsLineFor } = await import("./client/node_hosts.ts");
        return fail(explained, await hostsLineFor(explained, context));
      }
    }
    case "version":
      return printVersion(
        {},
        createContext({ ...processContext, globals: resolveGlobals(invocation.globals, processContext.env) }),
      );
    case "help":
      out(await requireHelpPage(invocation.path, processContext.env));
      if (invocation.failure !== undefined) throw invocation.failure;
      return;
    case "missingVerb":
      if (!processContext.wantsJson() && invocation.path.length === 0) {
        const { firstSteps } = await import("./parser/help.ts");
        err(firstSteps((await import("./parser/terminal.ts")).terminalColumns(processContext.env)));
        process.exit(missingSubcommandError([]).exit);
      }
      if (!processContext.wantsJson()) err(`${await requireHelpPage(invocation.path, processContext.env)}\n`);
      throw missingSubcommandError(invocation.path);
    default:
      return unreachable(invocation);
  }
}

/** The global options, and in a job those of its parent. A data directory identifies its own cluster. */
function withParentFlags(
  { command, input, globals }: Extract<Invocation, { readonly kind: "run" }>,
  env: Environment,
): GlobalInput {
  if (!env[parentVariable] || !traitsOf(command, input).connects || input.options["data"] !== undefined) return globals;
  return { ...globals, ...withParentTarget(globals, env, command.inSpace === true) };
}

/** Throws USAGE if a variable would redirect the command. `globals` include the flags of the parent. */
function checkVariables(
  { command, input, globals: typed }: Extract<Invocation, { readonly kind: "run" }>,
  globals: GlobalInput,
  env: Environment,
): void {
  const readsSpace = command.inSpace === true && !coversAllSpaces({ command: ["proa", ...command.path] });
  const variables = readsSpace ? env : { ...env, PROA_SPACE: undefined };
  if (command.readsOnly !== true || startsProgram(command, input)) rejectEmptyVariables(globals, variables);
  rejectContradictedContext({ ...globals, context: typed.context }, variables);
}

function startsProgram({ programIn = "" }: Command, { args, options }: Input<ArgumentSpecs, OptionSpecs>): boolean {
  return { ...args, ...options }[programIn] !== undefined;
}

/** A command that does not connect to the selected cluster gets no credentials, even if it starts a cluster of its own. */
async function authenticate(
  context: Context,
  { connects, asksPassword, isNode }: Readonly<Record<"connects" | "asksPassword" | "isNode", boolean>>,
): Promise<Omit<Authentication, "clusterId">> {
  if (!connects && !isNode) return anonymous;
  // A node has its own certificates, and acts for its clients.
  const security = isNode ? anonymous.security : await securityOf(context);
  const { user, token } = connectionSettings(context.globals, context.env);
  if ((user ?? token) === undefined) return { security, authorization: null };
  // A node without a terminal tries to join without the password, which its cluster may not require.
  const mayAsk = asksPassword && (!isNode || (await import("node:tty")).isatty(0));
  const { signIn } = await import("./client/sign_in.ts");
  return { security, authorization: await signIn(context, { asksPassword: mayAsk }) };
}

/** The variables that select the connection. They are those of the shell, unless `--cluster-id` names another cluster. */
async function selectionFor(
  { command, input, globals }: Extract<Invocation, { readonly kind: "run" }>,
  env: Environment,
): Promise<Selection> {
  if (globals.clusterId === undefined) return { env, note: null };
  // A program that reads the variables itself would not follow its command to a context that only the search has chosen.
  if (startsProgram(command, input) && globals.endpoints === undefined && globals.context === undefined)
    return { env, note: null };
  return (await import("./client/required_cluster.ts")).selectConnection(globals.clusterId, globals, env);
}

async function requireHelpPage(path: readonly string[], env: Environment): Promise<string> {
  const { terminalColumns } = await import("./parser/terminal.ts");
  const { helpPage } = await import("./parser/help.ts");
  const commands = await allCommands();
  const page = helpPage(fullPath(path, commands), commands, terminalColumns(env));
  if (page !== null) return page;
  parseCommandLine(path, commands); // throws with the unknown word and a suggestion
  throw new ProaError("USAGE", "Cannot show the help: there is no such command", { hint: "see proa help" });
}

function missingSubcommandError(path: readonly string[]): ProaError {
  const missing = path.length === 0 ? "command" : "verb";
  return new ProaError("USAGE", `Cannot run ${["proa", ...path].join(" ")}: a ${missing} is missing`, {
    hint: `see ${helpCommand(path)}`,
  });
}
