/** Builds the OpenAPI document of the service port from the route table. */
import * as keySchemas from "./key_schemas.ts";
import * as requests from "./requests.ts";
import * as responses from "./responses.ts";
import { z } from "zod";
import type { Schemas, RouteDefinition, Content } from "./route_definition.ts";
import { nodeEvent } from "./event_schema.ts";
import { type RouteName, spaceRoutes, apiRoutes } from "./routes.ts";
import { pathInSpaces } from "./space_path.ts";
import { contentTypes, statusOfCode } from "./http.ts";
import { type Described, placeholders } from "./parameters.ts";

/** Possible for any request from a browser, and for any request that needs a permission. */
const forbidden = 403;
/** Possible for any request that needs a user. */
const unauthorized = 401;

/** Possible for a request to a space other than `default`: the space does not exist, or is full. */
const noSpace = 404;
const full = 507;

/** The reference to the error schema. */
const errorRef = "#/components/schemas/Error";

type Json = Readonly<Record<string, unknown>>;

const schemas: Schemas = { ...requests, ...responses, ...keySchemas, nodeEvent };

/** The document for a node that serves the routes `names`. It takes a while, so `pause` is awaited before each route. */
export async function openapiDocument(
  names: readonly RouteName[],
  version: string,
  pause: () => Promise<void>,
): Promise<Json> {
  const paths: Record<string, Record<string, Json>> = {};
  for (const name of names) {
    await pause();
    const [method = "", own = ""] = name.split(" ");
    for (const path of name in spaceRoutes ? [own, pathInSpaces(own)] : [own])
      (paths[path] ??= {})[method.toLowerCase()] = operation(method, path, apiRoutes[name]);
  }
  return {
    openapi: "3.1.0",
    info: { title: "proa", version, description, license: { name: "Apache-2.0", identifier: "Apache-2.0" } },
    servers: [{ url: "/" }],
    paths,
    components: { schemas: { Error: jsonSchema(schemas.errorBody) }, securitySchemes },
  };
}

/** Required if authentication is enabled. */
const securitySchemes = {
  basic: { type: "http", scheme: "basic" },
  token: { type: "http", scheme: "bearer", description: "from POST /v1/auth/token" },
};

const description =
  "The client port of a node. Any node accepts any request. Every response carries X-Proa-Node, X-Proa-Term, " +
  "X-Proa-Leader, X-Proa-Revision and X-Proa-Applied for the space in the path, or else for the default space. " +
  "A node that is still catching up after its start omits X-Proa-Revision. " +
  "Every GET route also supports HEAD. An unknown path returns 404 and an unsupported method 405, each with an " +
  "error body.";

const timeout: Described = {
  description: "how long the client waits, in milliseconds",
  schema: { type: "integer", minimum: 1, maximum: 60_000, default: 5000 },
};
const idempotencyKey: Described = {
  description: "an id under which the request takes effect at most once: INDEX-NAME or INDEX-NAME.NUMBER",
  schema: { type: "string", pattern: '^"?[0-9]+-[A-Za-z0-9_]{1,64}([.][1-9][0-9]*)?"?$' },
};
const fingerprint: Described = {
  description: "the fingerprint that identifies a retry under the same Idempotency-Key; defaults to the whole request",
  schema: { type: "string" },
};

function operation(method: string, path: string, route: RouteDefinition): Json {
  const headers = {
    ...route.headers,
    ...(route.takesId === true && {
      "Idempotency-Key": idempotencyKey,
      "Idempotency-Fingerprint": fingerprint,
    }),
    "X-Proa-Timeout-Ms": timeout,
  };
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => {
    const { description, schema } = placeholders[name as keyof typeof placeholders];
    return { name, in: "path", required: true, description, schema };
  });
  const { response, alternatives = {} } = route;
  const successes = Object.entries({ ...(response !== undefined && { 200: response }), ...alternatives }).map(
    ([status, content]) => [
      status,
      {
        description: Number(status) < 300 ? "done" : "not available now",
        ...contentOf(content, status === "200" ? response : undefined),
      },
    ],
  );
  const isInSpace = path.startsWith("/v1/spaces/{space}/");
  const spaceErrors = isInSpace ? [noSpace, ...(method === "PUT" || method === "POST" ? [full] : [])] : [];
  const needsUser = route.needs !== "nothing";
  const catchUpErrors = route.early === "always" ? [] : [503];
  const errors = [
    ...new Set([
      ...(route.ignoresQuery === true ? [] : [400]),
      ...(route.errors ?? []),
      ...spaceErrors,
      ...catchUpErrors,
      forbidden,
      ...(needsUser ? [unauthorized] : []),
    ]),
  ].map((status) => [status, { description: codesOf(status), ...contentOf("errorBody") }]);
  return {
    summary: route.summary,
    ...(needsUser && { security: [{ basic: [] }, { token: [] }] }),
    parameters: [...inPath, ...parametersIn("query", route.query ?? {}), ...parametersIn("header", headers)],
    ...(route.body !== undefined && { requestBody: contentOf(route.body) }),
    responses: Object.fromEntries([...successes, ...errors]) as Json,
  };
}

function parametersIn(location: "query" | "header", parameters: Readonly<Record<string, Described>>): readonly Json[] {
  return Object.entries(parameters).map(([name, { description, schema }]) => ({
    name,
    in: location,
    description,
    schema,
  }));
}

function contentOf(first: Content, second: Content = "none"): Json {
  if (isSchemaName(first) && isSchemaName(second) && first !== second) {
    const anyOf = [second, first].map((name) => jsonSchema(schemas[name]));
    return { content: { "application/json": { schema: { anyOf } } } };
  }
  const content = { ...mediaTypesOf(first), ...mediaTypesOf(second) };
  return Object.keys(content).length === 0 ? {} : { content };
}

function isSchemaName(content: Content): content is keyof typeof schemas {
  return typeof content === "string" && content in schemas;
}

function mediaTypesOf(content: Content): Json {
  if (typeof content === "object")
    return { "text/event-stream": { schema: { type: "string", "x-event-data": jsonSchema(schemas[content.events]) } } };
  if (content === "none") return {};
  if (content === "bytes") return { "application/octet-stream": {} };
  if (content === "metrics")
    return Object.fromEntries(Object.values(contentTypes).map((type) => [type, { schema: { type: "string" } }]));
  return {
    "application/json": { schema: content === "errorBody" ? { $ref: errorRef } : jsonSchema(schemas[content]) },
  };
}

/** The codes of errors with this status. */
function codesOf(status: number): string {
  const codes = Object.entries(statusOfCode).filter(([, of]) => of === status);
  return codes.map(([code]) => code).join(", ");
}

function jsonSchema(shape: z.ZodType): Json {
  const schema = z.toJSONSchema(shape, {
    io: "input",
    override: ({ zodSchema, jsonSchema }) => {
      if (zodSchema !== schemas.errorBody.shape.error || shape === schemas.errorBody) return;
      for (const name of Object.keys(jsonSchema)) Reflect.deleteProperty(jsonSchema, name);
      jsonSchema.$ref = `${errorRef}/properties/error`;
    },
  });
  delete schema.$schema; // the document declares the schema dialect
  return schema;
}
