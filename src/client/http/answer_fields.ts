/** Reads required fields and headers of HTTP responses. Errors name the missing one. */
import { ProaError } from "../../lib/errors.ts";
import { isRecord, parseJson } from "../../lib/json.ts";
import type { HttpAnswer } from "./exchange.ts";

/** The JSON object in the response body. */
export function jsonAnswer(answer: HttpAnswer): Readonly<Record<string, unknown>> {
  const body = parseJson(answer.body);
  if (!isRecord(body)) throw malformed(answer, "a JSON object");
  return body;
}

/** The numeric field `name` of a response. */
export function numberField(answer: HttpAnswer, body: Readonly<Record<string, unknown>>, name: string): number {
  const value = body[name];
  if (typeof value !== "number") throw malformed(answer, name);
  return value;
}

/** The numeric header `name` of a response. */
export function numberHeader(answer: HttpAnswer, name: string): number {
  const text = answer.headers.get(name) ?? "";
  if (!/^\d{1,16}$/.test(text)) throw malformed(answer, name);
  return Number(text);
}

/** The error for a request that succeeded, but whose response is missing a field that this version expects. */
export function malformed(answer: HttpAnswer, missing: string): ProaError {
  return new ProaError("INTERNAL", `Cannot read the response of ${answer.endpoint}: ${missing} is missing`, {
    hint: "compare proa version with the version that proa cluster status --json shows",
    applied: "yes",
  });
}
