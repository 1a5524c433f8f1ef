/** The types of requests and responses, derived from the route table. Importing them loads no code. */
import type { z } from "zod";
import type { Schemas } from "./route_definition.ts";
import type { allRoutes, AnyRouteName } from "./routes.ts";
import type { Parameter, placeholders } from "./parameters.ts";

type DeepReadonly<T> = T extends object ? { readonly [K in keyof T]: DeepReadonly<T[K]> } : T;

/**
 * A JSON body of the HTTP API (docs/reference/http.md), by the name of its schema. `GET /v1/openapi.json` describes the
 * fields of every body.
 */
export type Json<Name> = Name extends keyof Schemas ? DeepReadonly<z.output<Schemas[Name]>> : never;

type Routes = typeof allRoutes;

export type RequestBody<R extends AnyRouteName> = Routes[R] extends { body: infer Name }
  ? Name extends "bytes"
    ? Uint8Array<ArrayBuffer>
    : Json<Name>
  : undefined;
export type ResponseBody<R extends AnyRouteName> = Routes[R] extends { response: infer Name } ? Json<Name> : never;

type ValueOf<P> = P extends Parameter<infer Value> ? Value : never;

/** The parsed query parameters of a route. */
export type Query<R extends AnyRouteName> = Routes[R] extends { query: infer Parameters }
  ? { readonly [Name in keyof Parameters]?: ValueOf<Parameters[Name]> }
  : Record<string, never>;

/** The parsed placeholder in the path of a route. */
export type PathValue<R extends AnyRouteName> =
  R extends `${string}{${infer Name extends keyof typeof placeholders}}${string}`
    ? ValueOf<(typeof placeholders)[Name]>
    : undefined;

/** The query that a client sends. Parameters that are null or undefined are omitted. */
export type QueryInput<R extends AnyRouteName> = {
  readonly [Name in keyof Query<R>]?: Query<R>[Name] | null | undefined;
};

/** The mod revision that a key must have. Null: the key must not exist. Undefined: no condition. */
export type ExpectedRevision = number | null | undefined;

/** The variable parts of a request. `name` replaces the placeholder in the path. */
export type RouteInput<R extends AnyRouteName> = (R extends `${string}{${string}`
  ? { readonly name: PathValue<R> }
  : unknown) &
  (Routes[R] extends { body: string } ? { readonly body: RequestBody<R> } : unknown) &
  (Routes[R] extends { headers: { "If-Match": unknown } } ? { readonly expected?: ExpectedRevision } : unknown) & {
    readonly query?: QueryInput<R>;
    readonly headers?: Readonly<Record<string, string>>;
  };
