/** The client library, for commands that send many requests on one connection. */
import { type Context, timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import type { CallOptions, ConnectOptions } from "../../src/client/calls.ts";
import { Client } from "../../src/client/client.ts";
import { HistoryPin, LineagePin } from "../../src/client/history_pin.ts";
import type { Operation } from "../../src/client/operation.ts";
import { clusterChoiceOf } from "./client.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { isTransient } from "../../src/client/watch/watch.ts";
import type { ProaError } from "../../src/lib/errors.ts";

/** How long a command may take to report a failed call and exit. Milliseconds. */
const exitMsMax = 2000;

/** Keeps the calls of one command, such as the lines of a batch, from continuing in an unrelated cluster. */
class CommandClient extends Client {
  private readonly pin = new LineagePin();

  constructor(context: Context, options: ConnectOptions) {
    const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
    const { space } = context.globals;
    super(
      { ...options, endpoints: endpointsOf(context), timeoutMs, ...(space !== null && { space }) },
      systemPlatform,
      clusterChoiceOf(context),
      context.authentication,
    );
  }

  get hasConnected(): boolean {
    return this.router.appliedIndex > 0;
  }

  override run<T>(operation: Operation<T>, options: CallOptions = {}): Promise<T> {
    const pin = HistoryPin.of(options);
    if (pin !== null) pin.aliases = this.pin.aliases; // where one part of the command has followed, its other calls follow
    return super.run(operation, pin === null ? this.pin.add(options) : options);
  }
}

/** A client in which `--timeout` bounds each request, not the whole command. */
export function libraryClient(context: Context, options: ConnectOptions = {}): Client {
  return new CommandClient(context, options);
}

/** A client for a command that outlasts outages. It notes on stderr when an outage begins and when it ends. */
export function longRunningClient(context: Context): Client {
  // A first call that finds no node ends the command at its timeout, so an earlier "retrying" would be wrong.
  const firstNoteAt = performance.now() + timeoutMsDefault + exitMsMax;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isNoted = false;
  const note = (error: ProaError | null): void => {
    if (error !== null) context.output.note(`proa: warning: ${error.message}; retrying`);
    else if (isNoted) context.output.note("proa: reconnected to the cluster");
    isNoted = error !== null;
  };
  const client: CommandClient = new CommandClient(context, {
    onConnectionChange: (error) => {
      clearTimeout(timer);
      if (error !== null && !isTransient(error)) return; // the command reports a rejection as its error
      if (error === null || client.hasConnected) return note(error);
      timer = setTimeout(() => note(error), Math.max(0, firstNoteAt - performance.now())).unref();
    },
  });
  return client;
}
