/** The etcd port without gRPC, as curl sees it over HTTP/1.1 and HTTP/2. */
import { expect, test } from "bun:test";
import { run } from "../../../helpers/run.ts";
import { leftOut, missing } from "../../../helpers/tools.ts";
import { withEtcdNode } from "../../../protocols/etcd/etcd_cluster.ts";

const reason = missing(["curl"]);

for (const [version, flag] of Object.entries({ "1.1": "--http1.1", "2": "--http2-prior-knowledge" }))
  test.skipIf(reason !== null)(
    `HTTP/${version} serves health checks, metrics, JSON calls and stream errors${leftOut(reason)}`,
    () =>
      withEtcdNode(async ({ url }, { service }) => {
        const curl = async (status: number, path: string, stdin?: string): Promise<string> => {
          const args = ["-s", "--noproxy", "*", flag, "-w", "%{stderr}%{http_version} %{http_code}", url + path];
          const result = await (stdin === undefined ? run("curl", args) : run("curl", [...args, "-d@-"], { stdin }));
          expect([path, result.status, result.stderr]).toEqual([path, 0, `${version} ${status}`]);
          return result.stdout;
        };
        expect(await curl(200, "/health")).toContain('"true"');
        expect(await curl(200, "/metrics")).toContain("proa_internal_errors_total");
        await curl(404, "/nothing", "{}");
        const value = Buffer.alloc(900_000, "0123456").toString("base64");
        await curl(200, "/v3/kv/put", JSON.stringify({ key: "YQ==", value }));
        expect((await curl(200, "/v3/kv/range", '\ufeff{"key":"YQ=="}')).includes(value)).toBe(true);
        expect(await curl(200, "/v3/lease/keepalive", '{"ID":9007199254740993}')).toContain('"ID":"9007199254740993"');
        await service.drain();
        expect(JSON.parse(await curl(503, "/v3/lease/keepalive", '{"ID":5}'))).toEqual({
          error: {
            code: 14,
            grpc_code: 14,
            http_code: 503,
            http_status: "Service Unavailable",
            message: "etcdserver: server stopped",
          },
        });
      }),
  );
