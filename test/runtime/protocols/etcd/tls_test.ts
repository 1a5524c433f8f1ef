/** The etcd port with TLS: clients must present a certificate signed by the CA. */
import { expect, test } from "bun:test";
import { plainHttp } from "../../../../src/client/security.ts";
import { startEtcdServer } from "../../../../src/protocols/etcd/mod.ts";
import { GrpcClient, type GrpcError } from "../../../../cli/import/grpc_client.ts";
import { grpcCodes } from "../../../../src/net/http2/mod.ts";
import { ProaError } from "../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { listenWithTls } from "../../../../src/net/tls/terminator.ts";
import { exchangeable, localNode, TestAuthority } from "../../../net/tls/certificates.ts";
import { withSingleNode } from "../../../cluster/single_node.ts";
import { JsonSocket } from "../../../protocols/etcd/json_socket.ts";
import { serve, listen } from "../../../helpers/runtime.ts";

const range = "/etcdserverpb.KV/Range";
/** A get of the key `a`. */
const question = Uint8Array.of(0x0a, 1, 0x61);

test("a client with a certificate from the CA is served, and other clients are denied", () =>
  withSingleNode(async ({ service }) => {
    const authority = await TestAuthority.make();
    const node = await authority.issue("node", localNode);
    const ada = await authority.issue("client", { commonName: "ada", hosts: [] });
    const eve = await (await TestAuthority.make("a stranger")).issue("client", { commonName: "eve", hosts: [] });
    const tls = {
      listen: listenWithTls({
        ...{ credentials: exchangeable(node), logger: silentLogger },
        protocols: ["h2", "http/1.1"],
      }),
      ...{ security: plainHttp, acceptsPlain: false, needsCertificate: true },
    };
    const server = await startEtcdServer({
      ...{ service: service.context, runtime: { serve, listen }, tls, logger: silentLogger },
      ...{ hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [], spareDescriptors: 1000 },
    });
    const { port } = server;
    const ask = async (shown: { readonly cert?: string; readonly key?: string } | null): Promise<Uint8Array> => {
      const client = await GrpcClient.connect({
        host: "127.0.0.1",
        port,
        ...(shown !== null && { tls: { ca: node.ca, ...shown } }),
      });
      return client.call(range, question).finally(() => client.close());
    };
    try {
      expect((await ask({ cert: ada.cert, key: ada.key })).length).toBeGreaterThan(0);
      for (const shown of [{}, { cert: eve.cert, key: eve.key }, null]) {
        const error = await ask(shown).then(
          () => null,
          (thrown: unknown) => thrown as GrpcError,
        );
        expect(error?.code).toBe(grpcCodes.permissionDenied);
        expect(error?.message).toContain("Cannot serve this client");
      }
      const url = `wss://127.0.0.1:${port}/v3/watch`;
      await expect(JsonSocket.open(url, [], { ca: node.ca })).rejects.toThrow("403");
      const socket = await JsonSocket.open(url, [], { ca: node.ca, cert: ada.cert, key: ada.key });
      socket.send({ create_request: { key: btoa("a") } });
      expect(await socket.next()).toMatchObject({ result: { created: true } });
    } finally {
      await server.stop();
    }
  }));

test("a node that cannot authorize yet is unavailable, over gRPC and as JSON", () =>
  withSingleNode(async ({ service }) => {
    const node = await (await TestAuthority.make()).issue("node", localNode);
    const tls = {
      listen: listenWithTls({ credentials: exchangeable(node), logger: silentLogger, protocols: ["h2", "http/1.1"] }),
      checkClient: () => new ProaError("NO_LEADER", "Node 2 is still catching up with the cluster"),
    };
    const { port, stop } = await startEtcdServer({
      ...{ service: service.context, runtime: { serve, listen }, tls, logger: silentLogger },
      ...{ hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [] },
    });
    const client = await GrpcClient.connect({ host: "127.0.0.1", port, tls: { ca: node.ca } });
    try {
      expect(await client.call(range, question).catch(({ code }) => code)).toBe(grpcCodes.unavailable);
      await expect(JsonSocket.open(`wss://127.0.0.1:${port}/v3/kv/range`, [], { ca: node.ca })).rejects.toThrow("503");
    } finally {
      client.close();
      await stop();
    }
  }));
