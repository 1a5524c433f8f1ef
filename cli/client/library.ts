/** The client library, for commands that send many requests on one connection. */
import { type Context, timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import type { ConnectOptions } from "../../src/client/calls.ts";
import { Client } from "../../src/client/client.ts";
import { clusterChoiceOf } from "./client.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";

/** A client in which `--timeout` bounds each request, not the whole command. */
export function libraryClient(context: Context, options: ConnectOptions = {}): Client {
  const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
  const { space } = context.globals;
  return new Client(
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
