/** The types of requests and responses, derived from the route table. Importing them loads no code. */
import type { z } from "zod";
import type { Schemas } from "./route_definition.ts";
import type { apiRoutes, RouteName } from "./routes.ts";

type DeepReadonly<T> = T extends object ? { readonly [K in keyof T]: DeepReadonly<T[K]> } : T;

/** The JSON that the schema with this name describes. */
export type Json<Name> = Name extends keyof Schemas ? DeepReadonly<z.output<Schemas[Name]>> : never;

type Routes = typeof apiRoutes;

export type RequestBody<R extends RouteName> = Routes[R] extends { body: infer Name } ? Json<Name> : undefined;
export type ResponseBody<R extends RouteName> = Routes[R] extends { response: infer Name } ? Json<Name> : never;

/** The variable parts of a request. `name` replaces the placeholder in the path. */
export type RouteInput<R extends RouteName> = (R extends `${string}{${string}` ? { readonly name: string } : unknown) &
  (Routes[R] extends { body: string } ? { readonly body: RequestBody<R> } : unknown) & {
    readonly query?: Routes[R] extends { query: infer Query }
      ? { readonly [Name in keyof Query]?: string | number | boolean | undefined }
      : never;
    readonly headers?: Readonly<Record<string, string>>;
  };
