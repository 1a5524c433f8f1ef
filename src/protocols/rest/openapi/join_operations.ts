/** Describes the routes under `/v1/join`. */
import { z } from "zod";
import { joinGrant, joinMembers, joinOffer, joinRequest } from "../../../service/join/messages.ts";
import { joinTokenBody, joinTokenJson } from "../cluster/join_routes.ts";

const json = (shape: z.ZodType): { readonly kind: "json"; readonly shape: z.ZodType } => ({ kind: "json", shape });

export const joinOperationDocs = {
  "GET /v1/join": {
    summary: "Get the CA certificate and the leader's address, as the first step of joining with a token",
    responses: { 200: [json(joinOffer)] },
    errors: [400, 503],
  },
  "POST /v1/join": {
    summary: "Exchange a join token and a public key for a node id and a certificate; only the leader accepts it",
    body: json(joinRequest),
    responses: { 200: [json(joinGrant)] },
    errors: [400, 401, 409, 413, 503],
  },
  "GET /v1/join/members": {
    summary: "List the members for a node that joins with its own id; a node certificate or the cluster key suffices",
    responses: { 200: [json(joinMembers)] },
    errors: [400],
  },
  "GET /v1/join/tokens": {
    summary: "List join tokens",
    responses: { 200: [json(z.strictObject({ tokens: z.array(joinTokenJson) }))] },
    errors: [400, 503],
  },
  "POST /v1/join/tokens": {
    summary: "Create a join token, or register a pre-shared token; ttl_ms 0 means no expiry",
    body: json(joinTokenBody),
    responses: { 200: [json(joinTokenJson.extend({ token: z.string() }))] },
    errors: [400, 413, 503],
  },
  "DELETE /v1/join/tokens/{name}": {
    summary: "Revoke the join token with this id",
    responses: { 200: [json(z.strictObject({ revoked: z.string() }))] },
    errors: [400, 404, 503],
  },
};
