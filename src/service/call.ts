/** One call of a client, independent of its protocol, and how an operation reads and writes the store on its behalf. */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import type { ProaError } from "../lib/errors.ts";
import type { Consistency } from "../node/mod.ts";
import type { Index } from "../raft/mod.ts";
import { defaultSpace, readRangeAnswer, type RequestId, writeRange } from "../wire/mod.ts";
import { auditRefusal } from "./access/audit.ts";
import type { Caller } from "./access/caller.ts";
import type { Need } from "./access/need.ts";
import type { ServiceContext } from "./context.ts";
import { groupZero } from "./group.ts";
import type { ServiceRequest } from "./request.ts";
import type { ForwardTarget } from "./routing/peer_http.ts";

export interface Call {
  readonly context: ServiceContext;
  readonly caller: Caller;
  /** When the client stops waiting, on the clock of the context. Milliseconds. */
  readonly deadline: number;
  /** Names the call in the audit log if it is denied, for example `PUT /v1/kv/{key}`. */
  readonly label?: string | undefined;
  /** Makes the write of this call safe to retry. */
  readonly idempotency?: { readonly id: RequestId; readonly fingerprint: Uint8Array | null } | undefined;
  /** Set if another node forwarded the call: the role in which it addressed this node. */
  readonly forwardedTo?: ForwardTarget | undefined;
}

/** Encoded commands or queries. */
export type Batch = Pick<ServiceRequest, "kind" | "consistency" | "count" | "body" | "fingerprint">;

/** Decodes a response. It must copy the bytes that it keeps. */
export type Decode<T> = (response: ByteReader, appliedIndex: Index) => T;

/** Milliseconds until the deadline, at least 1. */
export function remainingMs({ context, deadline }: Call): number {
  return Math.max(1, Math.ceil(deadline - context.clock.now()));
}

/** The same call addressed to the space `default`, which stores users, members, spaces and the feature level. */
export function inCluster(call: Call): Call {
  if (call.context.group === groupZero) return call;
  const context = call.context.spaces.contextOf({ name: defaultSpace, id: groupZero });
  return { ...call, context, forwardedTo: undefined }; // the leader of a space need not lead `default`
}

/** Sends commands or queries through the pipeline. Rejects with a {@link ProaError}. */
export function submit<T>(call: Call, batch: Batch, decode: Decode<T>): Promise<T> {
  return send(call, batch, false, decode);
}

/** Proposes a command that only a leader may create. Fails instead of forwarding if this node has lost leadership. */
export function submitHere<T>(call: Call, command: Uint8Array, decode: Decode<T>): Promise<T> {
  return send(call, { kind: "write", consistency: "linearizable", count: 1, body: command }, true, decode);
}

/** Runs the one query that `encode` writes. */
export function query<T>(
  call: Call,
  consistency: Consistency,
  encode: (writer: ByteWriter) => void,
  decode: Decode<T>,
): Promise<T> {
  const writer = new ByteWriter(64);
  encode(writer);
  return submit(call, { kind: "read", consistency, count: 1, body: writer.peek() }, decode);
}

/** The revision of the store after every write acknowledged so far. A node that hosts the space has then applied it. */
export function newestRevision(call: Call): Promise<number> {
  const empty = { start: Uint8Array.of(0), end: Uint8Array.of(0), limit: 1, keysOnly: true }; // needs no permission
  return query(
    call,
    "linearizable",
    (writer) => writeRange(writer, empty),
    (response) => readRangeAnswer(response).revision,
  );
}

/** Rejects with UNAUTHORIZED or FORBIDDEN, and audits the denial, unless the caller has what `need` asks for. */
export function authorize(call: Omit<Call, "deadline">, need: Need): Promise<void> {
  return ensureAllowed(call, (caller) => call.context.access.problemWithNeed(caller, need));
}

/** Rejects with the denial that `check` returns under the latest access policy, and audits it. */
export function ensureAllowed(
  call: Omit<Call, "deadline">,
  check: (caller: Caller) => ProaError | null,
): Promise<void> {
  return new Promise((resolve, reject) => {
    call.context.access.decide(call.caller, check, (denial) => {
      if (denial === null) resolve();
      else reject(deny(call, denial));
    });
  });
}

/** Audits `error` if it is a denial, and returns it. */
export function deny({ context, caller, label }: Omit<Call, "deadline">, error: ProaError): ProaError {
  auditRefusal(context.access.audit, caller, label ?? "other", error);
  return error;
}

/** The check that a stream runs before each chunk. It returns the denial once the caller no longer has `need`. */
export function streamGuard(call: Call, need: Need): () => ProaError | null {
  return () => {
    const denial = call.context.access.problemWithNeed(call.caller, need);
    return denial === null ? null : deny(call, denial);
  };
}

function send<T>(
  call: Call,
  { kind, consistency, count, body, fingerprint }: Batch,
  isFromLeader: boolean,
  decode: Decode<T>,
): Promise<T> {
  const { context, caller, label } = call;
  const hops = isFromLeader ? context.limits.hopsMax : 0;
  const timeoutMs = remainingMs(call);
  const request = {
    kind,
    consistency,
    count,
    body,
    fingerprint,
    group: context.group,
    hops,
    timeoutMs,
    caller,
    label,
    isFromLeader,
  };
  return new Promise((resolve, reject) => {
    context.pipeline.submit(request, (outcome) => {
      if (outcome.kind === "failed") return reject(outcome.error);
      try {
        resolve(decode(new ByteReader(outcome.body), outcome.appliedIndex));
      } catch (error) {
        reject(error instanceof Error ? error : new Error(String(error)));
      }
    });
  });
}
