/** The client library, for commands that send many requests on one connection. */
import { type Context, timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import { Client } from "../../src/client/client.ts";
import { clusterChoiceOf } from "./client.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";

/** A client in which `--timeout` bounds each request, not the whole command. */
export function libraryClient(context: Context): Client {
  const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
  const { space } = context.globals;
  return new Client(
    { endpoints: endpointsOf(context), timeoutMs, ...(space !== null && { space }) },
    systemPlatform,
    clusterChoiceOf(context),
  );
}
