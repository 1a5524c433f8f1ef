/** The query parameter `at`, which selects a revision by its time. */
import { invalidRequest } from "../../../lib/errors.ts";
import { momentForms, parseMoment } from "../../../lib/moment.ts";
import { utcZone } from "../../../lib/time_zone.ts";
import { resolveMoment } from "../../../service/keys/times.ts";
import type { Exchange } from "../request/exchange.ts";
import type { Query } from "../../../api/types.ts";

/** The revision and the instant for a query that has `at`. `replaces` names the parameter that must then be absent. */
export async function resolveAt(
  exchange: Exchange,
  query: Pick<Query<"GET /v1/kv">, "at" | "consistency">,
  replaces: "revision" | "below",
): Promise<{ readonly revision: number; readonly timeMs: number }> {
  if (replaces in query) throw invalidRequest("read the request", `at and ${replaces} are mutually exclusive`);
  const { at: text = "", consistency = "linearizable" } = query;
  const options = { zone: () => utcZone, nowMs: exchange.context.platform.wallTime() } as const;
  // A + is a space in a query, but people also leave it unescaped in a zone offset.
  const spaced = text.replace(/(?<!:\d\d(?:[.,]\d+)?\+?)\+|\+(?!\d\d(?::?\d\d)?$)/g, " ");
  const moment = parseMoment(spaced, options);
  if (moment === null || moment.kind === "invalid")
    throw invalidRequest("read the request", `the query parameter at is ${JSON.stringify(text)}, not ${momentForms}`);
  return await resolveMoment(exchange, moment, consistency);
}
