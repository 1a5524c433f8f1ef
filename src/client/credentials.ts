/** The credentials of a connection. Each client is given its own; the process has none. */
import { wrongType } from "./arguments.ts";
import { invalidCall } from "./outcomes.ts";
import type { Security } from "./security.ts";

/** A user name and password, or a token that a node issued for them. */
export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };

/** How a client and the nodes of one cluster identify each other. Its parts are never combined with those of another. */
export interface Authentication {
  readonly security: Security;
  /** The `Authorization` header; null sends none. */
  readonly authorization: string | null;
}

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

/** The `Authorization` header, or no header for null. */
export function authorizationHeaders(authorization: string | null): Readonly<Record<string, string>> {
  return authorization === null ? {} : { authorization };
}
