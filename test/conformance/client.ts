/** What the conformance suite asks of each protocol. */

/** The protocol-independent reasons for which a call fails. */
export type Failure = "denied" | "unauthenticated" | "invalid" | "quota";

/** A call rejects with an error whose message is a {@link Failure}, or describes an unexpected response. */
export interface Client {
  put(key: string, value: string, lease?: string): Promise<unknown>;
  get(key: string, consistency?: "stale"): Promise<string | null>;
  /** The keys from `start` up to `end`. */
  list(start: string, end: string): Promise<readonly string[]>;
  delete(key: string): Promise<number>;
  /** A transaction that puts `key` if `guard` does not exist. */
  putUnless(guard: string, key: string): Promise<boolean>;
  grant(): Promise<string>;
  revoke(lease: string): Promise<unknown>;
  /** The first value that a watch of `key` delivers, starting at `revision`. */
  watch(key: string, revision: number): Promise<string>;
  addRole(name: string): Promise<unknown>;
  close(): void;
}

/** Where and as whom a client connects. */
export interface Target {
  readonly port: number;
  readonly etcdPort: number;
  readonly space: string;
  readonly tls: { readonly ca: string; readonly cert?: string; readonly key?: string } | null;
  readonly login?: { readonly name: string; readonly password: string };
  readonly token?: string;
}

const failures: Readonly<Record<string, Failure>> = {
  FORBIDDEN: "denied",
  UNAUTHORIZED: "unauthenticated",
  INVALID_REQUEST: "invalid",
  TOO_LARGE: "invalid",
  QUOTA_EXCEEDED: "quota",
};

export function nativeError({ code, message }: { readonly code: string; readonly message: string }): Error {
  return new Error(failures[code] ?? `${code}: ${message}`);
}

export function authorizationOf({ login, token }: Target): string | null {
  if (login !== undefined) return `Basic ${btoa(`${login.name}:${login.password}`)}`;
  return token === undefined ? null : `Bearer ${token}`;
}

export function request({ tls }: Target, port: number, path: string, init: RequestInit): Promise<Response> {
  return fetch(`${tls === null ? "http" : "https"}://127.0.0.1:${port}${path}`, { ...init, ...(tls && { tls }) });
}

/** The lines of a streamed body. Leaving the loop closes the connection. */
export async function* linesOf(open: (signal: AbortSignal) => Promise<Response>): AsyncGenerator<string> {
  const abort = new AbortController();
  let rest = "";
  try {
    for await (const chunk of (await open(abort.signal)).body ?? []) {
      const lines = (rest + Buffer.from(chunk).toString()).split("\n");
      rest = lines.pop() ?? "";
      yield* lines;
    }
  } finally {
    abort.abort();
  }
}
