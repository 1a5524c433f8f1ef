/** Reads the types and the deployments that applies have recorded. */
import { nullIfUnknownQuery } from "../../client/keys/types.ts";
import {
  type DeploymentsQuery,
  type DeploymentsResponse,
  readDeploymentsResponse,
  writeDeploymentsQuery,
  readTypesResponse,
  type TypesQuery,
  type TypesResponse,
  writeTypesQuery,
} from "../../wire/mod.ts";
import { type Call, query } from "../call.ts";
import type { Read } from "./keys.ts";

/** Reads one page. Null if the cluster records no types. */
export function listTypes(call: Call, range: Read<TypesQuery>): Promise<TypesResponse | null> {
  return query(
    call,
    range.consistency,
    (writer) => writeTypesQuery(writer, range),
    (response) => readTypesResponse(response.copy()),
  ).catch(nullIfUnknownQuery);
}

/** The records of every prefix that overlaps a range. Null if the cluster records no deployments. */
export function listDeployedPrefixes(call: Call, range: Read<DeploymentsQuery>): Promise<DeploymentsResponse | null> {
  return query(
    call,
    range.consistency,
    (writer) => writeDeploymentsQuery(writer, range),
    (response) => readDeploymentsResponse(response.copy()),
  ).catch(nullIfUnknownQuery);
}
