/** Builds the OpenAPI document of the service port from the routes and their descriptions in operations.ts. */
import { z } from "zod";
import { spaceNamePattern } from "../../../lib/space_name.ts";
import type { RouteMethod } from "../request/exchange.ts";
import { statusOfCode } from "../request/http_errors.ts";
import { pathInSpaces } from "../spaces/in_space.ts";
import { type Content, type OperationDoc, operationDocs, type Parameter } from "./operations.ts";
import { errorBody } from "./schemas.ts";

/** Possible for any request from a browser, and for any request that needs a permission. */
const forbidden = 403;
/** Possible for any request that needs a user. */
const unauthorized = 401;

/** Possible for a request to a space other than `default`: the space does not exist, or is full. */
const noSpace = 404;
const full = 507;

/** The reference to the error schema. */
const errorRef = "#/components/schemas/Error";

/** The properties of a route that the document needs. */
export interface DocumentedRoute {
  readonly path: string;
  readonly methods: Readonly<Record<string, Pick<RouteMethod, "needs" | "early">>>;
  /** Whether its writes accept an `Idempotency-Key`. */
  readonly takesId?: true;
  /** Whether the route also exists under `/v1/spaces/{space}`. */
  readonly inSpaces?: true;
}

type Json = Readonly<Record<string, unknown>>;

/** A route without a description is left out, and test/protocols/rest/openapi_test.ts fails. */
export function openapiDocument(routes: readonly DocumentedRoute[], version: string): Json {
  const all = routes.flatMap((route) => {
    if (route.inSpaces !== true) return [route];
    return [route, { ...route, path: pathInSpaces(route), of: route.path }];
  });
  const paths = all.map((route) => {
    const of = "of" in route ? route.of : route.path;
    const operations = Object.keys(route.methods).flatMap((method) => {
      const doc = operationDocs[`${method} ${of}`];
      return doc === undefined ? [] : [[method.toLowerCase(), operation(route, method, doc)] as const];
    });
    return [route.path, Object.fromEntries(operations)] as const;
  });
  return {
    openapi: "3.1.0",
    info: { title: "proa", version, description, license: { name: "Apache-2.0", identifier: "Apache-2.0" } },
    servers: [{ url: "/" }],
    paths: Object.fromEntries(paths),
    components: { schemas: { Error: jsonSchema(errorBody) }, securitySchemes },
  };
}

/** Required if authentication is enabled. */
const securitySchemes = {
  basic: { type: "http", scheme: "basic" },
  token: { type: "http", scheme: "bearer", description: "from POST /v1/auth/token" },
};

const description =
  "The service port of a node. Any node accepts any request. Every response carries X-Proa-Node, X-Proa-Term, " +
  "X-Proa-Leader, X-Proa-Revision and X-Proa-Applied for the space in the path, or else for the default space. " +
  "A node that is still catching up after its start omits X-Proa-Revision. " +
  "Every GET route also supports HEAD. An unknown path returns 404 and an unsupported method 405, each with an " +
  "error body.";

const timeout: Parameter = {
  description: "how long the client waits, in milliseconds",
  schema: { type: "integer", minimum: 1, maximum: 60_000, default: 5000 },
};
const idempotencyKey: Parameter = {
  description: "an id under which the request takes effect at most once: INDEX-NAME or INDEX-NAME.NUMBER",
  schema: { type: "string", pattern: '^"?[0-9]+-[A-Za-z0-9_]{1,64}([.][1-9][0-9]*)?"?$' },
};
const fingerprint: Parameter = {
  description: "the fingerprint that identifies a retry under the same Idempotency-Key; defaults to the whole request",
  schema: { type: "string" },
};

function operation(route: DocumentedRoute, method: string, doc: OperationDoc): Json {
  const headers = {
    ...doc.headers,
    ...(route.takesId === true &&
      method !== "GET" && {
        "Idempotency-Key": idempotencyKey,
        "Idempotency-Fingerprint": fingerprint,
      }),
    "X-Proa-Timeout-Ms": timeout,
  };
  const inPath = [...route.path.matchAll(/\{([^}]+)\}/g)].map(([, name]) => ({
    name,
    in: "path",
    required: true,
    ...(name === "id"
      ? { description: "the id of a lease", schema: { type: "integer", minimum: 1 } }
      : name === "name"
        ? { description: "a name, percent-encoded", schema: { type: "string" } }
        : name === "space"
          ? { description: "the name of a space", schema: { type: "string", pattern: spaceNamePattern.source } }
          : { description: "percent-encoded bytes", schema: { type: "string" } }),
  }));
  const successes = Object.entries(doc.responses).map(([status, content]) => [
    status,
    { description: Number(status) < 300 ? "done" : "not available now", ...contentOf(...content) },
  ]);
  const isInSpace = route.path.startsWith("/v1/spaces/{space}/");
  const spaceErrors = isInSpace ? [noSpace, ...(method === "PUT" || method === "POST" ? [full] : [])] : [];
  const needsUser = route.methods[method]?.needs !== "nothing";
  const catchUpErrors = route.methods[method]?.early === "always" ? [] : [503];
  const errors = [
    ...new Set([...doc.errors, ...spaceErrors, ...catchUpErrors, forbidden, ...(needsUser ? [unauthorized] : [])]),
  ].map((status) => [status, { description: codesOf(status), ...contentOf({ kind: "json", shape: errorBody }) }]);
  return {
    summary: doc.summary,
    ...(needsUser && { security: [{ basic: [] }, { token: [] }] }),
    parameters: [...inPath, ...parametersIn("query", doc.query ?? {}), ...parametersIn("header", headers)],
    ...(doc.body !== undefined && { requestBody: contentOf(doc.body) }),
    responses: Object.fromEntries([...successes, ...errors]) as Json,
  };
}

function parametersIn(location: "query" | "header", parameters: Readonly<Record<string, Parameter>>): readonly Json[] {
  return Object.entries(parameters).map(([name, parameter]) => ({ name, in: location, ...parameter }));
}

function contentOf(...alternatives: readonly Content[]): Json {
  const content = Object.assign({}, ...alternatives.map(mediaTypeOf)) as Json;
  return Object.keys(content).length === 0 ? {} : { content };
}

function mediaTypeOf(content: Content): Json {
  switch (content.kind) {
    case "json": {
      const schema = content.shape === errorBody ? { $ref: errorRef } : jsonSchema(content.shape);
      return { "application/json": { schema } };
    }
    case "bytes":
      return { "application/octet-stream": {} };
    case "text":
      return { [content.type]: { schema: { type: "string" } } };
    case "events":
      return { "text/event-stream": { schema: { type: "string", "x-event-data": jsonSchema(content.shape) } } };
    case "none":
      return {};
  }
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
      if (zodSchema !== errorBody.shape.error || shape === errorBody) return;
      for (const name of Object.keys(jsonSchema)) Reflect.deleteProperty(jsonSchema, name);
      jsonSchema.$ref = `${errorRef}/properties/error`;
    },
  });
  delete schema.$schema; // the document declares the schema dialect
  return schema;
}
