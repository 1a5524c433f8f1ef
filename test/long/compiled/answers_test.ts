/**
 * The compiler relies on types, which a request need not respect. A node of the executable and a node that runs the
 * sources get the same damaged requests in the same order, and must give the same responses.
 */
import { expect, test } from "bun:test";
import { seededRandom } from "../../../src/lib/random.ts";
import { decodeMessage } from "../../../src/protocols/etcd/proto/binary.ts";
import { sourceCommand } from "../../cli/proa.ts";
import { ProcessCluster, withLogs } from "../../cluster/process_cluster.ts";
import { FrameGrpcClient } from "../../helpers/frame_grpc_client.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { firstSeed } from "../../helpers/seeds.ts";
import { concat, type Part, RawClient } from "../../net/http/wire_bytes.ts";
import { methods, pathOf } from "../../protocols/etcd/methods.ts";
import { edgeFields, mutated } from "../fuzz/mutations.ts";
import { samples } from "../fuzz/samples.ts";

const mutationsPerSample = 60;

interface Node {
  readonly cluster: ProcessCluster;
  readonly etcd: number;
  readonly grpc: FrameGrpcClient;
}

type Ask = (node: Node, input: Buffer) => Promise<unknown>;

/** HTTP/1.0, so that the end of the connection marks the end of the response. */
async function exchange(port: number, target: Part, body: Part = ""): Promise<string> {
  const request = concat(target, ` HTTP/1.0\r\ncontent-length: ${body.length}\r\n\r\n`, body);
  const response = await (await new RawClient(port).send(request)).read();
  return response.replaceAll(/^(date|content-length|x-proa-(?!revision)[\w-]+): .*|"cluster_id":"\d+"/gim, "");
}

function grpc(method: "KV/Range" | "KV/Put" | "KV/Txn"): Ask {
  return (node, input) =>
    node.grpc.call(`/${pathOf(method)}`, input).then(
      (bytes) =>
        Bun.inspect(decodeMessage(methods[method][1], bytes), { depth: 99 }).replaceAll(/cluster_id: \w+/g, ""),
      ({ code, message }) => ({ code, message }),
    );
}

const serviceOf = ({ cluster }: Node): number => cluster.portsOf(1).service;
const inputOf = (name: string): Part => samples.find((sample) => sample.name === name).input;
const operations = [
  { op: "put", key: "a", value: "é" },
  { op: "range", prefix: "a", limit: 2, keys_only: false },
  { op: "del", key_b64: "/w==" },
];
const compare = [{ key: "a", target: "mod_revision", is: ">", number: 0 }];

/** Leases and watches are left out, because their responses depend on the time. */
const requests: readonly (readonly [input: Part, ask: Ask])[] = [
  ...(["KV/Put", "KV/Range", "KV/Txn"] as const).map((method) => [inputOf(`protobuf ${method}`), grpc(method)]),
  ...["/v3/kv/range", "/v3/kv/txn"].map((path) => [
    inputOf(`JSON ${path}`),
    (node, body) => exchange(node.etcd, `POST ${path}`, body),
  ]),
  [
    Buffer.from(JSON.stringify({ compare, then: operations, else: [{ op: "get", key: "a" }] })),
    (node, body) => exchange(serviceOf(node), "POST /v1/txn", body),
  ],
  [
    "prefix=%61&limit=1&revision=2&keys_only=false",
    (node, query) => exchange(serviceOf(node), concat("GET /v1/kv?", query)),
  ],
];

async function withNode(command: readonly string[] | undefined, use: (node: Node) => Promise<void>): Promise<void> {
  const [etcd] = await freePorts(1);
  const cluster = await ProcessCluster.start(1, ["--etcd-port", `${etcd}`], { programs: { 1: command } });
  await withLogs(cluster, async () => {
    const client = await FrameGrpcClient.connect({ host: "127.0.0.1", port: etcd });
    await use({ cluster, etcd, grpc: client }).finally(() => client.close());
  }).finally(() => cluster.stop());
}

test(`the executable responds to damaged requests as the sources do (${repeatCommand({ FUZZ_SEED: firstSeed })})`, () =>
  withNode(undefined, (compiled) =>
    withNode(sourceCommand, async (sources) => {
      const random = seededRandom(firstSeed);
      for (const [sample, ask] of requests) {
        const whole = concat(sample);
        const mutations = Array.from({ length: mutationsPerSample }, () => mutated(whole, random));
        const responses = new Set<string>();
        for (const input of [whole, ...edgeFields(whole), ...mutations]) {
          const [found, expected] = await Promise.all([ask(compiled, input), ask(sources, input)]);
          expect(found, `the response to ${JSON.stringify(input.toString("latin1", 0, 500))}`).toEqual(expected);
          if (input === whole) expect(JSON.stringify(found)).toMatch(/^"(HTTP\/1.1 200|\{)/);
          responses.add(JSON.stringify(found));
        }
        expect(responses.size).toBeGreaterThan(5);
      }
    }),
  ));
