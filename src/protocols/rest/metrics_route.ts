/** `GET /metrics`: what the node counts and measures, for Prometheus. Needs no leader and no answer of another node. */
import { groupZero } from "../../service/group.ts";
import type { Handler } from "./request/exchange.ts";
import { bytesResponse } from "./request/responses.ts";
import { parseQuery } from "./request/target.ts";
import { acceptedFormat } from "./accepted_format.ts";
import { contentTypes, exposition } from "../../service/metrics/exposition.ts";
import { inTime } from "../../service/metrics/in_time.ts";

const utf8 = new TextEncoder();

export const getMetrics: Handler = async ({ context, request, target }) => {
  parseQuery(target.query, []);
  const { node, clock, machine, requests, watches } = context;
  const [process, data] =
    machine === null
      ? [null, null]
      : await Promise.all([inTime(machine.process(), clock), inTime(machine.data(), clock)]);
  const format = acceptedFormat(request.headers.get("accept"));
  const readings = {
    status: node.status(groupZero),
    node: node.metrics(groupZero),
    requests,
    watchers: watches.count,
    others: node.spaces.list
      .filter(({ id }) => node.hosts(id))
      .map(({ id, name: space, quotaBytes: quota }) => ({
        space,
        quota,
        status: node.status(id),
        node: node.metrics(id),
      })),
    process,
    data,
    certificates: context.certificates(),
  };
  const headers = { "content-type": contentTypes[format], "cache-control": "no-store" };
  return bytesResponse(context, { status: 200, headers }, utf8.encode(exposition(readings, format)));
};
