/** The same key operations over each protocol. They reject with a `ProaError`. */
import type { Session } from "./session.ts";
import type { Host } from "../../world/host.ts";
import type { HttpRequest, HttpResponse } from "../../../client/http/exchange.ts";
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  RangeStreamResponse,
} from "../../../protocols/etcd/proto/kv_messages.ts";
import { happens } from "../../run/random_draws.ts";
import { contentsText, textOfBytes } from "../checks/ledger.ts";
import { parseJson } from "../../../lib/json.ts";
import { ProaError } from "../../../lib/errors.ts";
import { prefixEnd } from "../../../lib/key_order.ts";

export const protocolNames = ["library", "command", "rest", "etcd"] as const;
export type ProtocolName = (typeof protocolNames)[number];

export interface KeyProtocol {
  /** The node that gets the requests; undefined if the client chooses one and retries. */
  readonly node?: number;
  /** Resolves to the revision of the write, or to null if the key does not have the mod revision `ifRevision`. */
  put(key: string, value: string, ifRevision?: number): Promise<number | null>;
  /** Resolves to the revision of the deletion, or to null if there was no such key. */
  delete(key: string): Promise<number | null>;
  get(key: string, consistency: "linearizable" | "stale"): Promise<string | null>;
  list?(prefix: string): Promise<{ readonly contents: string; readonly revision: number }>;
}

export function keyProtocol(name: ProtocolName, session: Session, host: Host): KeyProtocol {
  switch (name) {
    case "library":
      return overLibrary(session);
    case "etcd":
      return overEtcd(session, host);
    case "rest":
      return { ...overHttp((request) => session.http(host, request)), node: host.id };
    case "command":
      return overHttp((request) => {
        const named = { ...request, operationName: "send the request" };
        const client = session.httpClient();
        return request.method === "GET" ? client.read(named) : client.write({ ...named, once: { id: undefined } });
      });
  }
}

function overLibrary({ library, random }: Session): KeyProtocol {
  return {
    async put(key, value, ifRevision) {
      const result = await (ifRevision === undefined
        ? library.put(key, value)
        : library.put(key, value, { ifRevision }));
      return result.ok ? result.revision : null;
    },
    delete: (key) => library.delete(key).then(({ deleted, revision }) => (deleted === 0 ? null : revision)),
    async get(key, consistency) {
      const usesLease = consistency === "linearizable" && happens(random, 0.2);
      return (await library.get(key, { consistency: usesLease ? "lease" : consistency }))?.text ?? null;
    },
    async list(prefix) {
      const { items, revision } = await library.range({ prefix });
      return { contents: contentsText(items.map(({ keyText, text }) => [keyText, text])), revision };
    },
  };
}

function overHttp(send: (request: HttpRequest) => Promise<HttpResponse>): KeyProtocol {
  const pathOf = (key: string): string => `/v1/kv/${key}`;
  const jsonOf = ({ body }: HttpResponse) => parseJson(body) as { revision: number; deleted?: number };
  const nullOn = (code: string) => (error: unknown) => {
    if (error instanceof ProaError && error.code === code) return null;
    throw error;
  };
  return {
    put(key, body, ifRevision) {
      const headers = ifRevision === undefined ? {} : { "if-match": `"${ifRevision}"` };
      return send({ method: "PUT", path: pathOf(key), headers, body }).then(
        (response) => jsonOf(response).revision,
        nullOn("PRECONDITION_FAILED"),
      );
    },
    async delete(key) {
      const { deleted, revision } = jsonOf(await send({ method: "DELETE", path: pathOf(key) }));
      return deleted === 0 ? null : revision;
    },
    get: (key, consistency) =>
      send({ method: "GET", path: `${pathOf(key)}?consistency=${consistency}` }).then(
        ({ body }) => textOfBytes(body),
        nullOn("NOT_FOUND"),
      ),
  };
}

const kv = "/etcdserverpb.KV";
const rangeCall = [`${kv}/Range`, RangeRequest, RangeResponse] as const;

function overEtcd(session: Session, host: Host): KeyProtocol {
  return {
    node: host.id,
    async put(text, value, ifRevision) {
      const put = { key: Buffer.from(text), value: Buffer.from(value) };
      if (ifRevision === undefined)
        return (await session.etcd(host, [`${kv}/Put`, PutRequest, PutResponse], put)).header?.revision ?? 0;
      const txn = { compare: [{ target: 2, key: put.key, mod_revision: ifRevision }], success: [{ request_put: put }] };
      const { succeeded, header } = await session.etcd(
        host,
        [`${kv}/Txn`, TxnRequest, TxnResponse],
        txn as unknown as TxnRequest,
      );
      return succeeded ? (header?.revision ?? 0) : null;
    },
    async delete(key) {
      const call = [`${kv}/DeleteRange`, DeleteRangeRequest, DeleteRangeResponse] as const;
      const { deleted, header } = await session.etcd(host, call, { key: Buffer.from(key) });
      return deleted === 0 ? null : (header?.revision ?? 0);
    },
    async get(key, consistency) {
      const {
        kvs: [found],
      } = await session.etcd(host, rangeCall, { key: Buffer.from(key), serializable: consistency === "stale" });
      return found === undefined ? null : textOfBytes(found.value);
    },
    async list(prefix) {
      // The keys of a run fit into the first message of a stream.
      const streamCall = [`${kv}/RangeStream`, RangeRequest, RangeStreamResponse] as const;
      const response = happens(session.random, 0.5)
        ? await session.etcd(host, rangeCall, etcdPrefix(prefix))
        : (await session.etcd(host, streamCall, etcdPrefix(prefix))).range_response;
      const { kvs = [], header } = response ?? {};
      const contents = contentsText(kvs.map(({ key, value }) => [textOfBytes(key), textOfBytes(value)]));
      return { contents, revision: header?.revision ?? 0 };
    },
  };
}

export function etcdPrefix(prefix: string): { readonly key: Uint8Array; readonly range_end: Uint8Array } {
  const key = new Uint8Array(Buffer.from(prefix));
  return { key, range_end: prefixEnd(key) ?? Uint8Array.of(0) };
}
