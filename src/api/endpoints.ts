/** Parses service endpoints: `host:port`, with brackets around an IPv6 address. Does not resolve names. */
import type { Attempt, AttemptCause, ProaError } from "../lib/errors.ts";
import { withoutLocalhost } from "../lib/addresses/localhost.ts";
import { unpin } from "../lib/addresses/pinned_endpoint.ts";
import { isHostLength } from "../lib/addresses/hosts.ts";

/** The endpoints of a local cluster on the default ports. */
export const defaultEndpoints: readonly string[] = ["127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"];

/** Whether `text` is `host:port`, `a.b.c.d:port` or `[address]:port`, with a port from 1 to 65535. */
export function isEndpoint(text: string): boolean {
  const match = /^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5})$/.exec(text);
  return isHostLength(match?.[1] ?? "") && isPort(match?.[2] ?? "");
}

function isPort(digits: string): boolean {
  return Number(digits) >= 1 && Number(digits) <= 65_535;
}

export type EndpointParseResult =
  | { readonly ok: true; readonly endpoint: string }
  /** `reason` is appended to "expected host:port, such as 127.0.0.1:5001"; null if there is no further detail. */
  | { readonly ok: false; readonly reason: string | null };

/** Includes the WebSocket schemes, because one port serves both protocols. */
const isSecureScheme: Readonly<Record<string, boolean>> = { http: false, ws: false, https: true, wss: true };

/** Whether the scheme of `text` selects TLS; null if it has no known scheme. */
export function hasSecureScheme(text: string): boolean | null {
  const [, scheme = ""] = /^\s*([a-z]+):\/\//i.exec(text) ?? [];
  return isSecureScheme[scheme.toLowerCase()] ?? null;
}

const defaultClientPort = 5001;

/** The elements of a list of endpoints, separated by commas, semicolons or white space. */
export function splitEndpoints(list: string): readonly string[] {
  return list.replace(/^[,;\s]+|[,;\s]+$/g, "").split(/[,;\s]+/);
}

/**
 * Like {@link readEndpoint}, but also accepts the URL of a reverse proxy: a path prefix is kept, as `host:port/prefix`, and
 * the port may be the default of the scheme. Otherwise a host without a port means port 5001.
 */
export function readClientEndpoint(text: string): EndpointParseResult {
  const [, origin, path = ""] = /^((?:\w+:\/\/)?[^/]+)((?:\/[\w.~%-]+)*)\/*$/.exec(text.trim()) ?? [];
  const isApiPath = /^\/(?:api\/status|v1|v1\/kv.*|rpc|readyz|healthz|metrics)$/.test(path);
  if (origin === undefined || isApiPath) return readEndpoint(text);
  const isSecure = hasSecureScheme(origin);
  const hasDefaultPort = !/:\d*$/.test(origin) && (isSecure === true || (isSecure === false && path !== ""));
  const isBareHost = path === "" && /^(?:\w+:\/\/)?(?:(?!\d+$)[^:]+|\[.*\])$/.test(origin);
  const port = hasDefaultPort ? (isSecure ? 443 : 80) : isBareHost ? defaultClientPort : null;
  const result = readEndpoint(port === null ? origin : `${origin}:${port}`);
  return result.ok ? { ok: true, endpoint: result.endpoint + path } : result;
}

/** Whether `list` has `endpoint` in any spelling, with or without its scheme. */
export function listsEndpoint(list: readonly string[], endpoint: string): boolean {
  return list.map(addressOf).includes(addressOf(endpoint));
}

function addressOf(endpoint: string): string {
  const result = readClientEndpoint(endpoint);
  return withoutLocalhost(result.ok ? result.endpoint : endpoint);
}

/** Parses an endpoint leniently: accepts a URL, upper case, surrounding whitespace and an unbracketed IPv6 address. */
export function readEndpoint(text: string): EndpointParseResult {
  const [, scheme = "http", rest = ""] = /^(?:([a-z][a-z0-9+.-]*):\/\/)?(.*)$/is.exec(text.trim()) ?? [];
  if (isSecureScheme[scheme.toLowerCase()] === undefined) return invalid("the scheme must be http:// or https://");
  const address = rest.replace(/\/+$/, "").toLowerCase();
  if (/[/?#@]/.test(address)) return invalid("an endpoint cannot have a path or a user");
  if (/^:?\d+$/.test(address)) return invalid(`the host is missing: write 127.0.0.1:${address.replace(":", "")}`);
  if (/^\[?[0-9a-f:]+%/.test(address))
    return invalid("a URL cannot hold the zone of an IPv6 address: use a host name or another address");
  const port = /(?<=^[^:]+:|\]:)\d+$/.exec(address)?.[0];
  if (port !== undefined && !isPort(port)) return invalid(`a port is a number from 1 to 65535, not ${port}`);
  const colons = address.split(":").length - 1;
  if (colons > 1 && !address.startsWith("[")) return readBareAddress(address);
  if (isEndpoint(address)) return { ok: true, endpoint: address.replace(/^\[([\d.]+)\]/, "$1") };
  const hasNoPort = isEndpoint(`${address}:1`);
  return invalid(hasNoPort ? `${address} has no port: the client port is needed, such as ${address}:5001` : null);
}

/**
 * Parses an unbracketed IPv6 address with a port. `fe80::1:5001` is also a valid address without a port, so the port is
 * split off only if the whole text is not an address, or if the host is `::1`.
 */
function readBareAddress(text: string): EndpointParseResult {
  const at = text.lastIndexOf(":");
  const endpoint = `[${text.slice(0, at)}]:${text.slice(at + 1)}`;
  const isValid = isAddress(text.slice(0, at)) && isEndpoint(endpoint);
  if (isValid && (!isAddress(text) || /^::1:\d{4}$/.test(text))) return { ok: true, endpoint };
  if (!isAddress(text)) return invalid(null);
  return invalid(`an IPv6 address needs brackets before its port: ${isValid ? endpoint : `[${text}]:5001`}`);
}

function isAddress(text: string): boolean {
  return URL.canParse(`http://[${text}]`);
}

function invalid(reason: string | null): EndpointParseResult {
  return { ok: false, reason };
}

/** Why an endpoint did not serve a request. */
export interface EndpointFailure {
  /** Default: `connection_failed`. */
  readonly cause?: AttemptCause | undefined;
  readonly reason: string;
  /** The connection was refused, or the host is unknown. */
  readonly isDown?: boolean;
  /** The endpoint has not responded in the current search. */
  readonly isTimeout?: boolean | undefined;
  /** The error that explains the failure, if the node or its certificate gave one. */
  readonly rejection?: ProaError | undefined;
  /** The error with which a node has responded to a request for its status. */
  readonly statusError?: ProaError | null;
  /** The endpoint has a node of a new cluster, which was recovered from the client's cluster. */
  readonly isRecovered?: boolean;
  /** A retry would fail in the same way. */
  readonly isPermanent?: boolean;
  /** The node that rejected the client knows a leader, and so the current users. */
  readonly knowsLeader?: boolean;
}

/** The failure of an endpoint that responded with `error`. */
export function failureOfError(error: ProaError): EndpointFailure {
  const { code, exit, reason, message } = error;
  if (code === "TLS_FAILED" || reason === "certificate_refused" || reason === "certificate_revoked")
    return { cause: "certificate", reason: message };
  return { cause: exit === 8 || reason === "token_unconfirmed" ? "denied" : "rejected", reason: message };
}

/** The failure as a fact of an error. */
export function attemptOf(pinned: string, { cause = "connection_failed", reason }: EndpointFailure): Attempt {
  const { endpoint, address } = unpin(pinned);
  const message = address === undefined ? reason : `${reason} at ${address}`;
  return { endpoint, cause, message };
}
