/** How the requests of a client say whose they are, where the cluster has users: in the header `Authorization`. */
import { wrongType } from "./arguments.ts";

/** A name with its password, or a token that a node has given for them. */
export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };

/** What the header says. */
export function authorizationOf(credentials: Credentials): string {
  const given: Readonly<Record<string, unknown>> = credentials;
  for (const name of "token" in given ? ["token"] : ["user", "password"])
    if (typeof given[name] !== "string") throw wrongType(`credentials.${name}`, "a string", given[name]);
  if ("token" in credentials) return `Bearer ${credentials.token}`;
  const bytes = new TextEncoder().encode(`${credentials.user}:${credentials.password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}

let ofProcess: string | null = null;

/** Lets all requests of this process say so that name nobody else; null: none does. Nodes say it of each request themselves. */
export function setProcessAuthorization(authorization: string | null): void {
  ofProcess = authorization;
}

export function processAuthorization(): string | null {
  return ofProcess;
}

/** The header; nothing for null. */
export function authorizationHeaders(authorization: string | null): Readonly<Record<string, string>> {
  return authorization === null ? {} : { authorization };
}
