/** The page that browsers get at `/`. Programs ask for no HTML, and are told what there is instead, as for any unknown path. */
import type { ServerResponse } from "../../net/http/response.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import type { Server } from "../../raft/mod.ts";

export interface PageRequest {
  readonly request: Pick<ServerRequest, "client" | "headers" | "method">;
  /** The members, whose service ports the page may ask. */
  readonly servers: readonly Server[];
}

export type Page = (asked: PageRequest) => Promise<ServerResponse>;

export function wantsPage({ method, headers }: Pick<ServerRequest, "method" | "headers">): boolean {
  return (method === "GET" || method === "HEAD") && /\btext\/html\b/i.test(headers.get("accept") ?? "");
}
