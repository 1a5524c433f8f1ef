/** The query parameter `at`, which selects a revision by its time. */
import { invalidRequest } from "../../../lib/errors.ts";
import { momentForms, parseMoment } from "../../../lib/moment.ts";
import { revisionAt } from "../../../service/keys/times.ts";
import type { Consistency } from "../../../store/groups/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { decodedBytes, type Query } from "../request/target.ts";

/** The revision for a query that has `at`. `replaces` names the parameter that must then be absent. */
export function revisionAtParameter(
  exchange: Exchange,
  query: Query,
  { replaces, consistency }: { readonly replaces: string; readonly consistency: Consistency },
): Promise<number> {
  if (query.has(replaces)) throw invalidRequest("read the request", `at and ${replaces} are mutually exclusive`);
  const text = new TextDecoder().decode(decodedBytes(query.get("at") ?? "", "the query parameter at"));
  const options = { zone: "utc", nowMs: exchange.context.platform.wallTime() } as const;
  // A + is a space in a query, but people also leave it unescaped in a zone offset.
  const spaced = text.replace(/(?<!:\d\d(?:[.,]\d+)?\+?)\+|\+(?!\d\d(?::?\d\d)?$)/g, " ");
  const moment = parseMoment(spaced, options);
  if (moment !== null) return revisionAt(exchange, moment, consistency);
  throw invalidRequest("read the request", `the query parameter at is ${JSON.stringify(text)}, not ${momentForms}`);
}
