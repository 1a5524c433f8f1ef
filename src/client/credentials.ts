/** Builds the `Authorization` header that identifies a client when authentication is enabled. */
import { wrongType } from "./arguments.ts";
import { invalidCall } from "./outcomes.ts";

/** A user name and password, or a token that a node issued for them. */
export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };

/** The value of the `Authorization` header. */
export function authorizationOf(credentials: Credentials): string {
  const given: Readonly<Record<string, unknown>> = credentials;
  for (const name of "token" in given ? ["token"] : ["user", "password"])
    if (typeof given[name] !== "string") throw wrongType(`credentials.${name}`, "a string", given[name]);
  if ("token" in credentials && /[\0\r\n]/.test(credentials.token.trimEnd()))
    throw invalidCall("Cannot use the token: it has a line break or a NUL character");
  if ("token" in credentials) return `Bearer ${credentials.token}`;
  const bytes = new TextEncoder().encode(`${credentials.user}:${credentials.password}`);
  return `Basic ${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""))}`;
}

let defaultAuthorization: string | null = null;

/** Sets the default `Authorization` header for requests of this process; null sends none. Nodes set it per request. */
export function setProcessAuthorization(authorization: string | null): void {
  defaultAuthorization = authorization;
}

export function processAuthorization(): string | null {
  return defaultAuthorization;
}

/** The `Authorization` header, or no header for null. */
export function authorizationHeaders(authorization: string | null): Readonly<Record<string, string>> {
  return authorization === null ? {} : { authorization };
}
