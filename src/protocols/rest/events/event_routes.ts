/** `GET /v1/events`: this node's events, as server-sent events. */
import { type EventKind, kindNames, kindsNamed } from "../../../events/mod.ts";
import { invalidRequestTo } from "../../../lib/errors.ts";
import { nearest } from "../../../lib/suggestion.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import { streamGuard } from "../../../service/call.ts";
import type { EventId } from "../../../service/cluster/event_streams.ts";
import type { Handler } from "../request/exchange.ts";
import { chunkedHeaders, viewHeaders } from "../request/responses.ts";
import { choiceParameter, integerParameter, parseQuery } from "../request/target.ts";

const example = "for example /v1/events?kinds=election,committed";
const invalid = invalidRequestTo("follow events", example);

/** More than a node keeps. */
const lastMax = 1_000_000;

export const getEvents: Handler = (exchange) => {
  const { context, request, target } = exchange;
  const query = parseQuery(target.query, ["kinds", "last", "follow"]);
  const subscription = {
    kinds: parseKinds(query.get("kinds")),
    lastSeen: parseLastEventId(request.headers.get("last-event-id")),
    last: integerParameter(query, "last", lastMax),
    follows: choiceParameter(query, "follow", ["true", "false"]) !== "false",
    guard: streamGuard(exchange, "user"),
  };
  const headers = {
    ...viewHeaders(context),
    "content-type": "text/event-stream",
    "x-accel-buffering": "no",
    "cache-control": "no-store",
    ...chunkedHeaders,
  };
  return new ServerResponse(request.method === "HEAD" ? null : context.events.open(subscription), {
    status: 200,
    headers,
  });
};

function parseKinds(list: string | undefined): ReadonlySet<EventKind> {
  const names = list === undefined ? kindNames : list.replaceAll(/%2c/gi, ",").split(",");
  return new Set(
    names.flatMap((name) => {
      const named = kindsNamed(name);
      if (named.length > 0) return named;
      const suggestion = nearest(name, kindNames);
      const hint = suggestion === null ? `the kinds are ${kindNames.join(", ")}` : `did you mean ${suggestion}?`;
      throw invalidRequestTo("follow events", hint)(`there is no kind ${JSON.stringify(name)}`);
    }),
  );
}

function parseLastEventId(text: string | null): EventId | null {
  if (text === null || text === "") return null;
  const [, boot, number] = /^(\d{1,15})-(\d{1,15})$/.exec(text) ?? [];
  if (boot !== undefined && number !== undefined) return { boot: Number(boot), number: Number(number) };
  throw invalid(`Last-Event-ID is ${JSON.stringify(text)}, not the id of an event such as 3-42`);
}
