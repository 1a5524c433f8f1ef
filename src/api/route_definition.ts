/** The form of a row in the route table. */
import type * as keySchemas from "./key_schemas.ts";
import type * as requests from "./requests.ts";
import type * as responses from "./responses.ts";
import type { nodeEvent } from "./event_schema.ts";
import type { Described, Parameter } from "./parameters.ts";

/** Rows name their schemas, so that clients can use the table without loading zod. */
export type Schemas = typeof requests & typeof responses & typeof keySchemas & { readonly nodeEvent: typeof nodeEvent };

/** A JSON body by the name of its schema, server-sent events with such data, raw bytes, metrics, or no body. */
export type Content = keyof Schemas | { readonly events: keyof Schemas } | "bytes" | "metrics" | "none";

/**
 * What a caller needs if authentication is enabled: no credentials, any user, the role root, or permissions on the keys
 * of the request, which the pipeline checks for each command and query. `limitedRoot` is `root`, but also admits a
 * certificate that a rotation of the CA limits. Use it only if nothing that the caller gets can outlast the old CA.
 */
export type AccessRequirement = "nothing" | "user" | "keys" | "limitedRoot" | "root";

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
  /** Health checks and `/rpc` accept any query. Other routes reject a parameter that `query` does not list. */
  readonly ignoresQuery?: true;
  readonly headers?: Readonly<Record<string, Described>>;
  readonly body?: Content;
  /** Set if the handler checks the JSON of the body itself, instead of its schema. A handler receives `bytes` itself. */
  readonly parsesBody?: true;
  /** A number, or the name of a limit of the node. Default: `jsonBytesMax`. */
  readonly bodyBytesMax?: number | "jsonBytesMax" | "batchBytesMax";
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
