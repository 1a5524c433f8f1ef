/**
 * Implements `proa kv watch --exec`. Passes each event to a command as JSON on stdin, as files and, if they fit, as
 * variables. Retries up to --retries times, and stops the command when the watch ends.
 */
import { closeSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Context } from "../../context.ts";
import { wrapTemporaryFileErrors } from "../../../src/lib/system_errors.ts";
import { HandlerProcesses, variableBytesMax } from "../../process/handler_processes.ts";
import { displayKey, utf8Text } from "../../../src/lib/key_text.ts";
import type { WatchEvent } from "../../../src/client/watch/watch.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { createTemporaryDirectory } from "../../process/temporary_directory.ts";
import { pause } from "../../../src/lib/sleep.ts";
import { systemClock } from "../../../src/runtime/system_clock.ts";

export interface ExecRequest {
  readonly command: string;
  /** The number of retries for an event. */
  readonly retries: number;
  /** The delay before each retry. */
  readonly pauseMs: number;
}

/** An event and its JSON form. */
export interface HandledEvent {
  readonly event: WatchEvent;
  readonly revision: number;
  readonly json: string;
}

const stopSignals = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const;
type StopSignal = keyof typeof stopSignals;

/** The variables that are set for the command. They are never inherited. */
const eventVariables = ["EVENT", "REVISION", "KEY", "VALUE", "KEY_FILE", "VALUE_FILE"].map((name) => `PROA_${name}`);

/** How long a command may take to exit after --timeout expires, in milliseconds. */
const graceMs = 2000;

export class EventHandler {
  private readonly stopping = new AbortController();
  private stoppedBy: StopSignal | null = null;
  private handled = 0;

  private constructor(
    private readonly request: ExecRequest,
    private readonly dependencies: {
      readonly context: Context;
      readonly timeout: AbortSignal | undefined;
      readonly directory: string;
      readonly processes: HandlerProcesses;
    },
  ) {
    const { processes, timeout } = dependencies;
    for (const signal of Object.keys(stopSignals) as StopSignal[]) {
      process.on(signal, () => {
        this.stoppedBy ??= signal;
        this.stopping.abort(new Error(signal));
        processes.signal(signal); // the command may finish its work
      });
    }
    timeout?.addEventListener("abort", () => {
      processes.signal("SIGTERM");
      setTimeout(() => processes.signal("SIGKILL"), graceMs).unref();
    });
  }

  /** `timeout` also stops a running command. */
  static async start(request: ExecRequest, context: Context, timeout: AbortSignal | undefined): Promise<EventHandler> {
    const directory = createTemporaryDirectory("proa-watch-");
    process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
    const processes = await HandlerProcesses.start(directory);
    return new EventHandler(request, { context, timeout, directory, processes });
  }

  /** Aborted when this process receives a stop signal. */
  get stopped(): AbortSignal {
    return this.stopping.signal;
  }

  /** Exits with the status of the stop signal, if one was received. */
  exitIfStopped(): void {
    if (this.stoppedBy !== null) process.exit(stopSignals[this.stoppedBy]);
  }

  /**
   * Runs the command until it succeeds. Throws CHECK_FAILED after the last attempt, or the reason why the watch is
   * ending.
   */
  async handle(handled: HandledEvent): Promise<void> {
    const files = this.write(handled);
    const env = this.environmentOf(handled, files);
    const { command, retries, pauseMs } = this.request;
    try {
      for (let attempts = 1; ; attempts++) {
        this.throwIfEnding();
        const status = await this.runOnce({ command, env, event: files.event });
        if (status === 0) return;
        this.throwIfEnding(); // the command was interrupted, so the event is not done
        const failure = `the command exited with ${status} on revision ${handled.revision}`;
        if (attempts > retries) {
          const attemptsText = attempts === 1 ? "" : `, after ${attempts} attempts`;
          throw new ProaError("CHECK_FAILED", `The watch stopped: ${failure}${attemptsText}`, {
            hint: `with --cursor the next run begins with this revision${retries === 0 ? "; --retries tries again" : ""}`,
          });
        }
        this.dependencies.context.output.note(`${failure}: trying again in ${pauseMs} ms (${attempts} of ${retries})`);
        await this.pause(pauseMs);
      }
    } finally {
      for (const path of Object.values(files)) rmSync(path, { force: true });
    }
  }

  private async runOnce(start: {
    readonly command: string;
    readonly env: NodeJS.ProcessEnv;
    readonly event: string;
  }): Promise<number> {
    const stdin = wrapTemporaryFileErrors(tmpdir(), () => openSync(start.event, "r"));
    try {
      return await this.dependencies.processes.run({ ...start, stdin });
    } finally {
      closeSync(stdin);
    }
  }

  /** Uses new file names for each event, so that a leftover background process never reads another event. */
  private write({ event, json }: HandledEvent): {
    readonly event: string;
    readonly key: string;
    readonly value?: string;
  } {
    const path = join(this.dependencies.directory, String(++this.handled));
    const file = (name: string, content: string | Uint8Array): string => {
      wrapTemporaryFileErrors(tmpdir(), () => writeFileSync(`${path}.${name}`, content, { mode: 0o600 }));
      return `${path}.${name}`;
    };
    const files = { event: file("json", json), key: file("key", event.key) };
    return event.now === null ? files : { ...files, value: file("value", event.now.value) };
  }

  private environmentOf(
    { event, revision }: HandledEvent,
    files: { readonly key: string; readonly value?: string },
  ): NodeJS.ProcessEnv {
    const env = { ...process.env };
    for (const name of eventVariables) Reflect.deleteProperty(env, name);
    env["PROA_EVENT"] = event.kind;
    env["PROA_REVISION"] = String(revision);
    const parts = [
      { name: "PROA_KEY", bytes: event.key, file: files.key },
      { name: "PROA_VALUE", bytes: event.now?.value, file: files.value },
    ];
    for (const { name, bytes, file } of parts) {
      if (bytes === undefined || file === undefined) continue;
      env[`${name}_FILE`] = file;
      const text = bytes.length > variableBytesMax ? null : utf8Text(bytes);
      if (text !== null && !text.includes("\0")) env[name] = text;
      else if (reliesOn(this.request.command, name)) throw variableUnfitError({ name, bytes, event, revision });
    }
    return env;
  }

  private throwIfEnding(): void {
    this.stopped.throwIfAborted();
    this.dependencies.timeout?.throwIfAborted();
  }

  private pause(delayMs: number): Promise<void> {
    const { timeout } = this.dependencies;
    const signals = [this.stopped, ...(timeout === undefined ? [] : [timeout])];
    return pause(systemClock, delayMs, { closing: AbortSignal.any(signals) });
  }
}

/** Whether the command would treat an unset variable as empty: it has no fallback and does not use the file. */
function reliesOn(command: string, name: string): boolean {
  if (command.includes(`${name}_FILE`)) return false;
  return new RegExp(`(?<!\\{)\\b${name}\\b|\\{${name}\\b(?!:?[-+=?])`).test(command);
}

function variableUnfitError(part: {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly event: WatchEvent;
  readonly revision: number;
}): ProaError {
  const { name, bytes, event, revision } = part;
  const reason = bytes.length > variableBytesMax ? `has ${bytes.length} bytes` : "is not text";
  const what = name === "PROA_KEY" ? "key" : "value";
  return new ProaError(
    "CHECK_FAILED",
    `Cannot run the command on revision ${revision}: the ${what} of ${displayKey(event.key)} ${reason}, and ${name} cannot hold it`,
    { hint: `read it from the file "$${name}_FILE", or from the JSON on stdin` },
  );
}
