/** The page that browsers get at `/`. Clients that do not accept HTML get the usual error for an unknown path. */
import type { ServerResponse } from "../../net/http/response.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import type { Server } from "../../raft/mod.ts";

export interface PageRequest {
  readonly request: Pick<ServerRequest, "client" | "headers" | "method">;
  /** The members whose service ports the page may query. */
  readonly servers: readonly Server[];
}

export type Page = (request: PageRequest) => Promise<ServerResponse>;

export function wantsPage({ method, headers }: Pick<ServerRequest, "method" | "headers">): boolean {
  return (method === "GET" || method === "HEAD") && /\btext\/html\b/i.test(headers.get("accept") ?? "");
}
