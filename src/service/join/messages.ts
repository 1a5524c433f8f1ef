/** The JSON bodies that a joining host and the cluster exchange. */
import { z } from "zod";

const host = z.string().regex(/^(?:[\w.-]{1,253}|[0-9A-Fa-f:.]{2,45})$/);
/** Without a host, the leader chooses one from the source address of the request. */
const address = z.strictObject({ host: host.nullable(), port: z.int().min(1).max(65_535) });
const servers = z.array(z.object({ id: z.int(), replicate: z.string(), service: z.string() }));
const cluster = { cluster: z.string(), cluster_id: z.string(), servers };

/** The response to `GET /v1/join`. It is not trusted until the token has confirmed `ca`. */
export const joinOffer = z.object({
  ca: z.string(),
  /** Authenticates `ca` to the holder of the token; null if the cluster does not know the token. */
  proof: z.string().nullable(),
  /** The service address of the leader. */
  leader: z.string(),
  time_ms: z.number(),
});

/** The body of `POST /v1/join`. */
export const joinRequest = z.strictObject({
  token: z.string(),
  public_key: z.string().max(4096),
  hostname: z.string().max(253),
  transport: z.string(),
  /** The fingerprint of the host's cluster key. */
  cluster_key: z.string().nullable(),
  replicate: address,
  service: address,
});

/** The response to `POST /v1/join`. */
export const joinGrant = z.object({ ...cluster, id: z.int(), certificate: z.string(), replaces: z.int().nullable() });

/** The response to `GET /v1/join/members`: the part of the status that a node started with `--id` needs. */
export const joinMembers = z.object({
  ...cluster,
  removed: z.boolean(),
  members: z.object({ voters: z.array(z.int()), outgoing: z.array(z.int()), retired: z.array(z.int()) }),
});

export type JoinOffer = z.infer<typeof joinOffer>;
export type JoinRequest = z.infer<typeof joinRequest>;
export type JoinGrant = z.infer<typeof joinGrant>;
