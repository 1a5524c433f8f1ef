/** The form of a row in the route table, and the parameters that several routes share. */
import type * as keySchemas from "./key_schemas.ts";
import type * as requests from "./requests.ts";
import type * as responses from "./responses.ts";
import type { nodeEvent } from "./event_schema.ts";

/** Rows name their schemas, so that clients can use the table without loading zod. */
export type Schemas = typeof requests & typeof responses & typeof keySchemas & { readonly nodeEvent: typeof nodeEvent };

/** A JSON body by the name of its schema, server-sent events with such data, raw bytes, metrics, or no body. */
export type Content = keyof Schemas | { readonly events: keyof Schemas } | "bytes" | "metrics" | "none";

/**
 * What a caller needs if authentication is enabled: no credentials, any user, the role root, or permissions on the keys
 * of the request, which the pipeline checks for each command and query.
 */
export type AccessRequirement = "nothing" | "user" | "keys" | "root";

export interface RouteDefinition {
  /** One line, without a full stop. */
  readonly summary: string;
  /** Checked before the body is read. */
  readonly needs: AccessRequirement;
  /**
   * Set if the route does not wait until the node has caught up. `always` is for probes and for the node's own progress.
   * `founding` is for diagnostics, which must also work in a cluster that has never formed.
   */
  readonly early?: "always" | "founding";
  /** Whether the handler reads the local replica. A node that does not host the space relays the request to a host. */
  readonly needsReplica?: true;
  /** Whether the route accepts an `Idempotency-Key`. */
  readonly takesId?: true;
  readonly query?: Readonly<Record<string, Parameter>>;
  /** Health checks accept any query. Other routes reject a parameter that `query` does not list. */
  readonly ignoresQuery?: true;
  readonly headers?: Readonly<Record<string, Parameter>>;
  readonly body?: Content;
  /** Default: the node's limit for JSON bodies. */
  readonly bodyBytesMax?: number;
  /** Completes "Cannot …" in the error for an invalid body. */
  readonly action?: string;
  /** A valid body, for the hint of that error. */
  readonly example?: string;
  /** The usual body with status 200. */
  readonly response?: Content;
  /** Other responses that are not errors, by status. */
  readonly alternatives?: Readonly<Record<number, Content>>;
  /** The statuses of the errors that are specific to this route. */
  readonly errors?: readonly number[];
}

export interface Parameter {
  readonly description: string;
  /** JSON Schema. */
  readonly schema: Readonly<Record<string, unknown>>;
}

export const text: Parameter["schema"] = { type: "string" };
export const flag: Parameter["schema"] = { type: "string", enum: ["true", "false"] };
export const positive: Parameter["schema"] = { type: "integer", minimum: 1 };

export const consistency = (...levels: readonly string[]): Parameter => ({
  description: "the read consistency; default: linearizable",
  schema: { type: "string", enum: levels },
});
