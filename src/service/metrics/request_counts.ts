/** Counts requests by type and outcome. Clients cannot introduce new label values. */
import type { RpcRequest, RpcStatus } from "../../wire/mod.ts";
import type { Sample } from "./sample.ts";

/** The methods that some route supports, and the methods that apply to every route. */
const methods = new Set(["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"]);

/** The label for unknown paths, unknown methods, and requests that were rejected before their path was read. */
const other = "other";

const outcomes: Readonly<Record<RpcStatus, string>> = {
  ok: "ok",
  notApplied: "not_applied",
  invalid: "invalid",
  unknown: "unknown",
};

/** One series of the counter. */
interface Count {
  readonly labels: Sample["labels"];
  value: number;
}

export class RequestCounts {
  private readonly http = new Map<string, Count>();
  private readonly etcd = new Map<string, Count[]>();
  private readonly rpc = new Map<string, Count>();

  /** `route` is the path in the route table, or null if no route matched. */
  addHttp(response: { readonly route: string | null; readonly method: string; readonly code: number }): void {
    const { route, code } = response;
    const method = methods.has(response.method) ? response.method : other;
    const key = `${code} ${method} ${route}`;
    const count = this.http.get(key) ?? begin(this.http, key, { route: route ?? other, method, code });
    count.value++;
  }

  addRpc(kind: RpcRequest["kind"], status: RpcStatus): void {
    const key = `${kind} ${status}`;
    const count = this.rpc.get(key) ?? begin(this.rpc, key, { kind, outcome: outcomes[status] });
    count.value++;
  }

  /** `method` comes from the table of etcd calls, for example `KV/Put`. `code` is a gRPC status code. */
  addEtcd(method: string, code: number): void {
    let byCode = this.etcd.get(method);
    if (byCode === undefined) this.etcd.set(method, (byCode = []));
    (byCode[code] ??= { labels: { method, code }, value: 0 }).value++;
  }

  get etcdSamples(): readonly Sample[] {
    return [...this.etcd.values()].flat();
  }

  get httpSamples(): readonly Sample[] {
    return [...this.http.values()];
  }

  get rpcSamples(): readonly Sample[] {
    return [...this.rpc.values()];
  }
}

function begin(counts: Map<string, Count>, key: string, labels: Count["labels"]): Count {
  const count = { labels, value: 0 };
  counts.set(key, count);
  return count;
}
