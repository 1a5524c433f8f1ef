/** Implements `proa run`. At most one instance of the program runs at a time. */
import { constants } from "node:os";
import { isatty } from "node:tty";
import { isDeepStrictEqual } from "node:util";
import { spawn, type ChildProcess } from "node:child_process";
import { libraryClient } from "../../client/library.ts";
import type { Context } from "../../context.ts";
import { err } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import { HandlerProcesses, type HandlerStart, variableBytesMax } from "../../process/handler_processes.ts";
import { shellLine, exitStatusOf, startedPid } from "../../process/process_group.ts";
import { mirror } from "../../../src/client/watch/mirror.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { escapeBytes } from "../../output/escape.ts";
import { utf8Text } from "../../../src/lib/key_text.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";

interface RunRequest extends NamingOptions {
  readonly cmd: readonly string[];
  readonly prefix: readonly (string | true | undefined)[];
  readonly restart: boolean;
  readonly debounce: number;
  readonly killAfter: number;
}

type Variables = Readonly<Record<string, string>>;

/** Systems limit the size of all variables together; macOS has the lowest limit, 1 MiB with the arguments. */
const environmentBytesMax = 768 * 1024;

/** Ends the process with the status of the program. */
export async function runWithKeys(request: RunRequest, context: Context): Promise<never> {
  const prefixes = checkedPrefixes(request);
  const client = libraryClient(context);
  const sources = await Promise.all(
    prefixes.map(async (prefix) => {
      const states = mirror(client, prefix, undefined);
      const items = (await states.next()).value ?? [];
      if (items.length === 0) context.output.note(`proa: warning: there are no keys under ${prefix}`);
      return { prefix, states, items };
    }),
  );
  const current = (): Variables => {
    const all = sources.flatMap(({ items, prefix }) => [...variablesOf(items, prefix, request)]);
    if (Buffer.byteLength(all.join()) <= environmentBytesMax) return Object.fromEntries(all);
    throw new ProaError("TOO_LARGE", `The environment variables exceed ${environmentBytesMax} bytes`);
  };
  // A restart must stop the program's children too, which takes a separate group. Such a group has no terminal.
  const processes = isatty(0) && !request.restart ? new ForegroundProcess() : await isolatedProcesses();
  const program = new Program(request, current, processes, context);
  const follow = async (source: (typeof sources)[number]): Promise<void> => {
    for await (source.items of source.states) program.onChange();
  };
  if (request.restart) Promise.all(sources.map(follow)).catch((error: unknown) => program.fail(error));
  else client.close();
  process.exit(await program.run());
}

/** Ctrl-Z does not reach a separate group, whose program would otherwise keep reading the shell's input. */
async function isolatedProcesses(): Promise<HandlerProcesses> {
  const processes = await HandlerProcesses.start("");
  if (process.platform === "win32") return processes;
  process.on("SIGTSTP", () => {
    processes.signal("SIGSTOP");
    process.kill(process.pid, "SIGSTOP");
  });
  process.on("SIGCONT", () => processes.signal("SIGCONT"));
  return processes;
}

function checkedPrefixes({ cmd, prefix, envPrefix = "" }: RunRequest): readonly string[] {
  const hint = "for example: proa run --prefix app/ -- ./server";
  if (cmd.length === 0) throw usageError("run", "the program is missing", hint);
  if (/\W/.test(envPrefix)) throw usageError("run", "--env-prefix may have only letters, digits and _");
  if (prefix.length > 0 && prefix.every((each) => typeof each === "string")) return prefix;
  throw usageError("run", "--prefix needs a prefix", hint);
}

class Program {
  private variables: Variables;
  private isRestarting = false;
  private stoppedBy: NodeJS.Signals | null = null;
  private failure: { readonly error: unknown } | null = null;
  private debounceTimer: NodeJS.Timeout | undefined;
  private killTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly request: RunRequest,
    private readonly current: () => Variables,
    private readonly processes: HandlerProcesses | ForegroundProcess,
    private readonly context: Context,
  ) {
    this.variables = current();
    for (const signal of ["SIGINT", "SIGTERM", "SIGQUIT", "SIGHUP", "SIGUSR2", "SIGWINCH"] as const) {
      process.on(signal, () => {
        if (signal === "SIGINT" || signal === "SIGTERM" || signal === "SIGQUIT") this.stoppedBy = signal;
        processes.signal(signal);
      });
    }
  }

  /** Resolves to the exit status once the program has ended for another reason than a restart. */
  async run(): Promise<number> {
    const command = (process.platform === "win32" ? "" : "exec ") + shellLine(this.request.cmd);
    for (;;) {
      const status = await this.processes.run({
        command,
        env: { ...process.env, ...this.variables },
        stdin: 0,
      });
      clearTimeout(this.killTimer);
      this.killTimer = undefined;
      if (this.failure !== null) throw this.failure.error;
      if (!this.isRestarting) return status;
      if (this.stoppedBy !== null) return 128 + constants.signals[this.stoppedBy];
      this.isRestarting = false;
    }
  }

  onChange(): void {
    this.debounceTimer ??= setTimeout(() => {
      this.debounceTimer = undefined;
      this.restartIfChanged();
    }, this.request.debounce);
  }

  /** The watch has failed permanently. The program is stopped, because it would otherwise miss changes unnoticed. */
  fail(error: unknown): void {
    this.failure = { error };
    this.terminate();
  }

  private restartIfChanged(): void {
    try {
      const variables = this.current();
      if (this.stoppedBy !== null || isDeepStrictEqual(variables, this.variables)) return;
      this.variables = variables;
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      err(`proa: warning: not restarting: ${error.message}\n`);
      return;
    }
    this.context.output.note("proa: variables changed, restarting the program");
    this.isRestarting = true;
    this.terminate();
  }

  private terminate(): void {
    if (this.killTimer !== undefined) return;
    this.processes.signal("SIGTERM");
    this.killTimer = setTimeout(() => this.processes.signal("SIGKILL"), this.request.killAfter);
  }
}

/** The terminal sends these to the whole foreground group. Forwarding them would deliver them twice. */
const terminalSignals: readonly NodeJS.Signals[] = ["SIGINT", "SIGQUIT", "SIGWINCH"];

/** Runs a program in proa's own process group, so that the program keeps the controlling terminal. */
class ForegroundProcess {
  private child: ChildProcess | null = null;

  /** Resolves to the exit status. Throws LOCAL_RESOURCE if the shell cannot be started. */
  async run({ command, env, stdin }: HandlerStart): Promise<number> {
    this.child = spawn(command, { shell: true, env, stdio: [stdin, "inherit", "inherit"] });
    const [status] = await Promise.all([exitStatusOf(this.child), startedPid(this.child)]);
    return status;
  }

  signal(signal: NodeJS.Signals): void {
    if (!terminalSignals.includes(signal)) this.child?.kill(signal);
  }
}

interface NamingOptions {
  readonly envPrefix: string | undefined;
  readonly keepCase: boolean;
}

/** Variables that select the code to run, or that the shell resets. A key such as app/path must not set one by accident. */
const reservedVariables = /^(?:PATH|PWD|IFS|BASH_ENV|LD_(?:PRELOAD|LIBRARY_PATH|AUDIT)|DYLD_\w+)$/;

/** Throws USAGE, naming a key that cannot be a variable. */
function variablesOf(
  items: readonly KeyValue[],
  prefix: string,
  { envPrefix = "", keepCase }: NamingOptions,
): ReadonlyMap<string, string> {
  const variables = new Map<string, string>();
  const keys = new Map<string, Uint8Array>();
  for (const { key, value } of items) {
    const invalid = (reason: string): ProaError =>
      new ProaError("USAGE", `Cannot pass ${escapeBytes(key)} as a variable: ${reason}`);
    if (value.length === 0 && key.at(-1) === 0x2f) continue; // a directory marker
    const words = Buffer.from(key).toString().slice(prefix.length).replace(/^\//, "").replace(/\W/gu, "_");
    if (words === "") throw invalid("no name is left without the prefix");
    const name = (envPrefix + (keepCase ? words : words.toUpperCase())).replace(/^\d/, "_$&");
    if (reservedVariables.test(name)) throw invalid(`${name} is reserved; rename the key, or use --env-prefix`);
    const other = keys.get(name);
    if (other !== undefined) throw invalid(`${escapeBytes(other)} also gives ${name}`);
    if (name.length + value.length > variableBytesMax)
      throw invalid(`a variable has at most ${variableBytesMax} bytes`);
    const text = utf8Text(value);
    if (text === null || text.includes("\0")) throw invalid("its value is not text");
    keys.set(name, key);
    variables.set(name, text);
  }
  return variables;
}
