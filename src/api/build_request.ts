/** Builds the HTTP request for a route of the table. The library, the commands, the dashboard and peers all use it. */
import type { RouteName } from "./routes.ts";
import type { RouteInput } from "./types.ts";

export interface ApiRequest {
  readonly method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** Path and query, percent-encoded, for the space `default`. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

export function requestOf<R extends RouteName>(route: R, input: RouteInput<R>): ApiRequest {
  const [method, template] = route.split(" ") as [ApiRequest["method"], string];
  const { name = "", body } = input as { readonly name?: string; readonly body?: unknown };
  const parameters = Object.entries<string | number | boolean | undefined>(input.query ?? {}).flatMap(([key, value]) =>
    value === undefined ? [] : `${key}=${encodeURIComponent(value)}`,
  );
  const query = parameters.length === 0 ? "" : `?${parameters.join("&")}`;
  const path = template.replace(/\{\w+\}/, () => encodeURIComponent(name)) + query;
  if (body === undefined) return { method, path, headers: input.headers ?? {} };
  return {
    method,
    path,
    headers: { "content-type": "application/json", ...input.headers },
    body: JSON.stringify(body),
  };
}
