/** Reads the types that applies have recorded. */
import { nullIfUnknownQuery } from "../../client/keys/types.ts";
import { readTypesResponse, type TypesQuery, type TypesResponse, writeTypesQuery } from "../../wire/mod.ts";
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
