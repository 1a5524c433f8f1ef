/** The HTTP client of a command: its endpoints, its deadline and its `--verbose` trace. */
import { type Context, timeoutMsDefault } from "../context.ts";
import { endpointsOf } from "./endpoints.ts";
import { HttpClient, type HttpClientOptions } from "../../src/client/http/client.ts";
import { type ChoiceListener, ClusterChoice } from "../../src/client/cluster_choice.ts";
import type { ClusterAccess } from "../../src/recovery/cluster_source.ts";

/**
 * A client with the command's deadline. Without --timeout, the default timeout starts now, so that slow input and
 * earlier pages do not count against a request.
 */
export function clientOf(
  context: Context,
  {
    endpoints = endpointsOf(context),
    deadline = context.globals.timeoutMs === null ? performance.now() + timeoutMsDefault : context.deadline,
  }: Partial<Pick<HttpClientOptions, "endpoints" | "deadline">> = {},
): HttpClient {
  return new HttpClient({
    ...context.authentication,
    endpoints,
    deadline,
    sharesConnections: true,
    space: context.globals.space,
    ...(endpoints.join() === endpointsOf(context).join() && { clusters: clusterChoiceOf(context) }),
    trace: (line) => context.output.trace(line),
  });
}

/** By the list of endpoints, which can change while a command waits. */
export const choices = new Map<string, ClusterChoice>();

/** All requests of a command go to one cluster. */
export function clusterChoiceOf(context: Context): ClusterChoice {
  const { output } = context;
  const endpoints = endpointsOf(context);
  const listener: ChoiceListener = {
    onForeign: (endpoint, isOutdated) =>
      output.note(
        isOutdated
          ? `proa: warning: ${endpoint} belongs to the cluster from before a recovery, and is not used`
          : `proa: warning: ${endpoint} belongs to another cluster, and is not used unless most endpoints do`,
      ),
    onRecovery: (endpoint) => output.note(`proa: continuing in the cluster that was recovered at ${endpoint}`),
  };
  return choices.getOrInsertComputed(endpoints.join(), () => new ClusterChoice(endpoints, listener));
}

/** Each space gets the full timeout, so that one without a quorum does not use up the time of the others. */
export function clusterAccessOf(context: Context): ClusterAccess {
  const timeoutMs = context.globals.timeoutMs ?? timeoutMsDefault;
  const clientFor = (space: string, endpoints = endpointsOf(context)): HttpClient =>
    clientOf(
      { ...context, globals: { ...context.globals, space } },
      { endpoints, deadline: performance.now() + timeoutMs },
    );
  return { timeoutMs, clientFor };
}
