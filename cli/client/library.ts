/** The client library, for commands that send many requests on one connection. */
import { type Context, timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import type { CallOptions, ConnectOptions } from "../../src/client/calls.ts";
import { Client } from "../../src/client/client.ts";
import { HistoryPin, LineagePin } from "../../src/client/history_pin.ts";
import type { Operation } from "../../src/client/operation.ts";
import { clusterChoiceOf } from "./client.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";

/** Keeps the calls of one command, such as the lines of a batch, from continuing in an unrelated cluster. */
class CommandClient extends Client {
  private readonly pin = new LineagePin();

  override run<T>(operation: Operation<T>, options: CallOptions = {}): Promise<T> {
    return super.run(operation, HistoryPin.of(options) === null ? this.pin.add(options) : options);
  }
}

/** A client in which `--timeout` bounds each request, not the whole command. */
export function libraryClient(context: Context, options: ConnectOptions = {}): Client {
  const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
  const { space } = context.globals;
  return new CommandClient(
    { ...options, endpoints: endpointsOf(context), timeoutMs, ...(space !== null && { space }) },
    systemPlatform,
    clusterChoiceOf(context),
  );
}

/** A client for a command that outlasts outages. It notes on stderr when an outage begins and when it ends. */
export function longRunningClient(context: Context): Client {
  return libraryClient(context, {
    onConnectionChange: (error) =>
      context.output.note(
        error === null ? "proa: reconnected to the cluster" : `proa: warning: ${error.message}; retrying`,
      ),
  });
}
