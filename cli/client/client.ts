/** The HTTP client of a command: its endpoints, its deadline and its `--verbose` trace. */
import type { Context } from "../context.ts";
import { timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import { HttpClient } from "../../src/client/http/client.ts";

/**
 * A client with the command's deadline. Without --timeout, the default timeout starts now, so that slow input and
 * earlier pages do not count against a request.
 */
export function clientOf(
  context: Context,
  {
    endpoints = endpointsOf(context),
    deadline = context.globals.timeoutMs === null ? performance.now() + timeoutMsDefault : context.deadline,
  }: { readonly endpoints?: readonly string[]; readonly deadline?: number } = {},
): HttpClient {
  return new HttpClient({
    endpoints,
    deadline,
    space: context.globals.space,
    trace: (line) => {
      context.output.trace(line);
    },
  });
}
