/** The plain `GET` paths of the etcd port, which load balancers, scripts and Prometheus use. */
import { ProaError } from "../../lib/errors.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import type { ServiceContext } from "../../service/context.ts";
import type { Scrape } from "../../service/metrics/scrape.ts";
import { clusterCallOf } from "./context.ts";
import { statusOfError } from "./errors.ts";
import { errorAnswer, wrongMethod } from "./json_gateway.ts";
import { etcdVersion, etcdClusterVersion } from "./maintenance_service.ts";
import type { ContextOf } from "./rpc.ts";
import { probes } from "./probes.ts";

const json = { "content-type": "application/json" };
const text = { "content-type": "text/plain; charset=utf-8" };

type Answer = (request: ServerRequest, port: PlainPort) => ServerResponse | Promise<ServerResponse>;

export interface PlainPort {
  readonly service: ServiceContext;
  readonly contextOf: ContextOf;
  readonly scrape: Scrape;
}

const versions = { etcdserver: etcdVersion, etcdcluster: etcdClusterVersion, storage: etcdClusterVersion };

const answers: ReadonlyMap<string, Answer> = new Map<string, Answer>([
  ["/version", () => new ServerResponse(JSON.stringify(versions), { headers: json })],
  ...[...probes].map(([path, probe]): [string, Answer] => [
    path,
    ({ url }, { service }) => probe(service, new URL(url).searchParams),
  ]),
  ["/metrics", metrics],
]);

export const plainPathNames: readonly string[] = [...answers.keys()];

export function answerPlainPath(
  port: PlainPort,
  request: ServerRequest,
  path: string,
): ServerResponse | Promise<ServerResponse> {
  const found = answers.get(path);
  if (found === undefined) return new ServerResponse("404 page not found\n", { status: 404, headers: text });
  return request.method === "GET" || request.method === "HEAD" ? found(request, port) : wrongMethod("GET");
}

async function metrics(request: ServerRequest, { contextOf, scrape }: PlainPort): Promise<ServerResponse> {
  const { headers, client } = request;
  const context = contextOf({ client, metadata: (name) => headers.get(name) });
  try {
    const { text, contentType } = await scrape(clusterCallOf(context), headers.get("accept"));
    return new ServerResponse(text, { headers: { "content-type": contentType, "cache-control": "no-store" } });
  } catch (error) {
    const status = error instanceof ProaError ? statusOfError(error, context.user) : null;
    if (status === null) throw error;
    return errorAnswer(status);
  }
}
