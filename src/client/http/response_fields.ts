/** Reads required fields and headers of HTTP responses. Errors name the missing one. */
import { ProaError } from "../../lib/errors.ts";
import { isRecord, parseJson } from "../../lib/json.ts";
import type { HttpResponse } from "./exchange.ts";

/** The JSON object in the response body. */
export function jsonBody(response: HttpResponse): Readonly<Record<string, unknown>> {
  const body = parseJson(response.body);
  if (!isRecord(body)) throw malformedResponse(response, "a JSON object");
  return body;
}

/** The numeric field `name` of a response. */
export function numberField(response: HttpResponse, body: Readonly<Record<string, unknown>>, name: string): number {
  const value = body[name];
  if (typeof value !== "number") throw malformedResponse(response, name);
  return value;
}

/** The numeric header `name` of a response. */
export function numberHeader(response: HttpResponse, name: string): number {
  const text = response.headers.get(name) ?? "";
  if (!/^\d{1,16}$/.test(text)) throw malformedResponse(response, name);
  return Number(text);
}

/** The error for a request that succeeded, but whose response is missing a field that this version expects. */
export function malformedResponse(response: HttpResponse, missing: string): ProaError {
  return new ProaError("INTERNAL", `Cannot read the response of ${response.endpoint}: ${missing} is missing`, {
    hint: "compare proa version with the version that proa cluster status --json shows",
    applied: "yes",
  });
}
