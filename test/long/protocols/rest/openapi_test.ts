/** The OpenAPI document matches the routes: every route is documented, and real responses match and cover the document. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { applyKeys } from "../../../../src/client/apply/apply.ts";
import { rejectApply } from "../../../../src/client/apply/check.ts";
import { HistoryPin } from "../../../../src/client/history_pin.ts";
import type { Client } from "../../../../src/mod.ts";
import { systemClock } from "../../../../src/runtime/system_clock.ts";
import { send } from "../../../service/users.ts";
import { eventJson } from "../../../../src/events/mod.ts";
import { samples } from "../../../events/samples.ts";
import { isObject, type Schema } from "../../../helpers/json_schema.ts";
import { DescribedApi } from "../../../protocols/rest/described_api.ts";
import { askAuthors } from "../../../protocols/rest/history_requests.ts";
import { askJoin, askJoinWithoutLeader, joinBody } from "../../../protocols/rest/join_requests.ts";
import { askDuringAlarm, askFileTasks, askMaintenance } from "../../../protocols/rest/maintenance_requests.ts";
import { serverOf } from "../../../../src/sim/world/incarnation.ts";
import { withSingleNode, type TestNode } from "../../../cluster/single_node.ts";
import { inVirtualTime, type VirtualCluster, type Scene } from "../../../cluster/virtual_cluster.ts";
import { errorOf } from "../../../helpers/errors.ts";
import { until } from "../../../helpers/until.ts";

type Init = Omit<RequestInit, "method">;
type Ask = (call: string, init?: Init) => Promise<Response>;

const json = (value: unknown): { readonly body: string } => ({ body: JSON.stringify(value) });
const quick = { headers: { "x-proa-timeout-ms": "60" } };
const statusBy = (ask: Ask) => async (call: string, body?: unknown) => (await ask(call, json(body))).status;
const examples = { key: "a", id: "7", name: "ada", space: "default" };
const callOf = (operation: string): string => operation.replaceAll(/\{(\w+)\}/g, (_, name) => examples[name]);

/** Collects the responses of all tests of this file. The last test compares them with the document. */
let api: DescribedApi;
const withJoiner = { joiners: 1 } as const;

test("a single node gives the documented statuses", () =>
  withSingleNode(async (single) => askOne((api = new DescribedApi(await documentOf(single))), single)));
test("the join routes give the documented statuses", () => withSingleNode((single) => askJoin(api, single)));
test("a history with authors has the documented fields", () => withSingleNode((single) => askAuthors(api, single)));
test("deployments and types have the documented fields", () => withSingleNode((single) => askDeployments(api, single)));
test("maintenance gives the documented statuses", () => inVirtualTime((scene) => askMaintenance(api, scene)));
test("scrubs and erasures give the documented statuses", () =>
  inVirtualTime({ nodes: 5 }, (scene) => askFileTasks(api, scene)));
test("an alarm gives the documented statuses", () => askDuringAlarm(api));
test("three nodes give the documented statuses", () => inVirtualTime(withJoiner, (scene) => askThree(api, scene)));
test("a cluster below the floor level gives the documented statuses", () =>
  inVirtualTime({ level: 4 }, async ({ cluster, leader, follower, other }) => {
    for (const { id } of [follower, other]) await cluster.setHandlers(id, null);
    expect((await api.ask(leader.url, "POST /v1/level", json({ level: 9 }))).status).toBe(409);
  }));
test("a minority gives the documented statuses", () =>
  inVirtualTime(withJoiner, ({ cluster }) => askWithoutMajority(api, cluster)));

test("the error codes of the document are those of the manual", () =>
  withSingleNode(async (single) => {
    const manual = readFileSync(join(import.meta.dirname, "../../../../docs/reference/http.md"), "utf8");
    const rows = manual.split("\n").filter((line) => /^\| [45]\d\d \|/.test(line));
    const listed = new Set(rows.flatMap((row) => row.match(/(?<=`)[A-Z_]+(?=`)/g) ?? []));
    const { error } = (await documentOf(single)).components.schemas.Error.properties;
    expect(new Set(error.properties.code.enum)).toEqual(listed);
  }));

test("real responses match the OpenAPI document and cover everything in it", () => {
  expect(api.problems).toEqual([]);
  // What stands behind the name of a space is described by the same words, and served by the same code.
  // These nodes have no certificates, names, data directories or shared peer ports. The tests of the doctor and of etcd's
  // members cover those fields. Only a failed backup has a reason, and only the replacement of a host verifies members.
  const elsewhere =
    /\/v1\/spaces\/\{space\}\/|\$\.certificates\[\]|\$\.servers\[\]\.name|stored_service|\$\.files|GET \/v1\/backup 200: \$\.reason|POST \/v1\/join 200: \$\.unverified/;
  // These nodes have no users, and forward every request. The tests of hints cover those facts of an error.
  const errorFacts = /\.error\.(?:attempts|permission)/;
  // An erasure has no pass. Its outcome is unknown only if the quorum is lost between its read and its write.
  const erasure = /POST \/v1\/erase (?:200: \$\.nodes\[\]\.(?:pass|age_ms|bypasses_cache)|never answered 504)/;
  // The same holds for a raise of the level.
  const level = /POST \/v1\/level never answered 504/;
  // These nodes were not recovered, their disks and memory have room, and their scrubs bypass the cache. Other tests cover that.
  const incidents =
    /\.(?:recovered_from|refill|history_suffices|deletion_suffices|disk_full|reads_cache|open_percent|unconfirmed|reserved)$/;
  // No disk stalls here, and no voter is exchanged. test/server/health and members_test.ts cover that.
  const exchanges = /\.(?:stalled_disks|spares|moving_spaces|unmoved_spaces)$|POST \/v1\/members 200: \$\.removed$/;
  // Every space here has a quorum whenever the cluster has. test/service/space_removal_test.ts covers the other cases.
  const removal = /DELETE \/v1\/spaces\/\{space\} never answered (?:409|504)/;
  // No client here has a certificate, and these nodes have no users and are at the newest level. See test/service/certificate_renewal_test.ts.
  const renewals = /\.(?:contested|missed_by|machines)$|POST \/v1\/certificates\/issued never answered (?:404|409)/;
  // No CA ends here, and no removal takes a permission or a certificate. The tests of rotations and removals cover that.
  const ends = /\$\.(?:ended\.\w+|revoked_own_certificate)$|DELETE \/v1\/spaces\/\{space\} 200: \$\.roles/;
  // Only the GET reports this field of the shared response.
  const caller = /POST \/v1\/ca\/rotation 200: \$\.limits_caller/;
  // No document here is too large. test/protocols/rest/document_test.ts covers that.
  const document = /GET \/v1\/document never answered 413/;
  const exempt = [
    document,
    caller,
    renewals,
    ends,
    removal,
    elsewhere,
    errorFacts,
    erasure,
    level,
    incidents,
    exchanges,
  ];
  expect(api.unseen().filter((missing) => !exempt.some((each) => each.test(missing)))).toEqual([]);
});

async function documentOf({ url }: TestNode): Promise<Schema> {
  const response = await fetch(`${url}/v1/openapi.json`);
  const document: unknown = await response.json();
  if (!isObject(document)) throw new Error("the document is no object");
  expect(document["openapi"]).toBe("3.1.0");
  return document;
}

async function askDeployments(
  api: DescribedApi,
  { url, client }: TestNode & { readonly client: Client },
): Promise<void> {
  const ask = (call: string, init?: Init): Promise<Response> => api.ask(url, call, init);
  for (const prefix of [Buffer.from("a/"), Buffer.of(0xff, 0x2f)]) {
    const key = Buffer.concat([prefix, Buffer.from("b/c")]);
    const puts = [{ key, value: Buffer.from("1"), ifRevision: null }];
    const request = { prefix, puts, ifRevision: null, dryRun: false, requestId: null, message: "why" };
    await applyKeys({ store: client, clock: systemClock }, request, {});
    const [key_b64, prefix_b64] = [key, prefix].map((bytes) => bytes.toString("base64"));
    const then = [{ op: "put", key_b64, value: '["0x1F"]' }];
    const types = [{ key_b64, type: "list", slashes: [0], numbers: [0] }];
    const status = async (rollback: unknown) =>
      (await ask("POST /v1/txn?message=why", json({ then, types, rollback }))).status;
    expect(await status({ ...(prefix[0] === 0xff ? { prefix_b64 } : { prefix: "a/" }), restores: 1 })).toBe(200);
    for (const wrong of [{ prefix_b64, restores: -1 }, { restores: 1 }, { prefix_b64, restores: 1, x: 1 }, 1])
      expect((await send(url, "POST /v1/txn", { body: { then, rollback: wrong } })).status).toBe(400);
  }
  const nulls = Array.from({ length: 140 }, (_, at) => ({ key: `n/${at}`.padEnd(8000, "x"), type: "null" }));
  await ask("POST /v1/txn?large=true", json({ then: [{ op: "put", key: "n/", value: "" }], types: nulls }));
  const puts = [{ key: Buffer.from("f/a"), value: Buffer.from("1"), ifRevision: null }];
  const checked = { prefix: Buffer.from("f/"), puts, ifRevision: null, dryRun: false, requestId: null };
  const { revision } = await applyKeys({ store: client, clock: systemClock }, { ...checked, awaitsCheck: true }, {});
  await rejectApply(client, { prefix: "f/", wanted: checked, revision, hasWritten: true, pin: new HistoryPin() }, "");
  await client.deleteRange({ prefix: "f/" });
  await ask("GET /v1/deployments");
  for (const prefix of ["a/", "%ff", "n/"]) await ask(`GET /v1/types?prefix=${prefix}`);
  await client.admin.compact();
  expect((await ask("GET /v1/types?revision=2")).status).toBe(410);
}

async function askOne(api: DescribedApi, node: TestNode): Promise<void> {
  const { url } = node;
  const ask = (call: string, init?: Init): Promise<Response> => api.ask(url, call, init);
  await askKeys(ask);
  await askLeases(ask);
  await askBatches(ask);
  await askHistory(api, ask);
  await askCluster(ask);
  await askEvents(api, ask);
  await openRpc(api, node);
  await askUsers(ask);
  await askSpaces(ask);
  for (const call of api.operations.map(callOf))
    expect((await ask(call, { headers: { origin: "https://evil.example" } })).status).toBe(403);
  await namesOfParameters(api, url);
  await askAsStranger(api, ask);
}

async function askSpaces(ask: Ask): Promise<void> {
  const status = statusBy(ask);
  expect(await status("POST /v1/spaces", { name: "a", voters: [1], quota_bytes: 1000 })).toBe(200);
  expect(await status("POST /v1/spaces", { name: "a" })).toBe(409);
  expect(await status("POST /v1/spaces", { name: "b", voters: null })).toBe(200);
  expect(await status("POST /v1/spaces", { name: "A" })).toBe(400);
  expect(await status("PATCH /v1/spaces/a", { voters: null, quota_bytes: 0 })).toBe(200);
  expect(await status("PATCH /v1/spaces/b", { voters: [1], quota_bytes: 9 })).toBe(200);
  for (const call of ["POST /v1/spaces", "PATCH /v1/spaces/a"])
    expect((await ask(call, { body: " ".repeat(64 * 1024 + 1) })).status).toBe(413);
  for (const call of [
    "GET /v1/spaces",
    "GET /v1/spaces/a",
    "GET /v1/spaces/default",
    "DELETE /v1/spaces/a?force=false",
  ])
    expect([call, await status(call)]).toEqual([call, 200]);
  for (const call of ["GET /v1/spaces/a", "DELETE /v1/spaces/a", "GET /v1/spaces/a/kv/x"])
    expect([call, await status(call)]).toEqual([call, 404]);
  expect(await status("PATCH /v1/spaces/a", { quota_bytes: 1 })).toBe(404);
  expect(await status("GET /v1/spaces/default/kv?limit=1")).toBe(200);
}

const rightsOfAllForms = [
  { access: "read", key: "a", space: "default" },
  { access: "write", prefix: "a/" },
  { access: "readwrite", start: "a", end: "c" },
  { access: "read", key_b64: "/w==" },
  { access: "read", prefix_b64: "/g==" },
  { access: "read", start_b64: "/Q==" },
  { access: "read", end_b64: "/A==" },
];

async function askUsers(ask: Ask): Promise<void> {
  const status = statusBy(ask);
  expect(await status("POST /v1/roles", { name: "r", rights: rightsOfAllForms })).toBe(200);
  expect(await status("POST /v1/roles", { name: "r" })).toBe(409);
  expect(await status("POST /v1/users", { name: "ada", password: "x", roles: ["r"] })).toBe(200);
  expect(await status("POST /v1/users", { name: "ada", password: null })).toBe(409);
  expect(await status("POST /v1/users", { name: "eve", password: null, roles: ["none"] })).toBe(404);
  expect(await status("PATCH /v1/users/ada", { revoke: ["r"], grant: ["root"], password: null })).toBe(200);
  expect(await status("PATCH /v1/users/ada", { password: "y", grant: ["r"] })).toBe(200);
  expect(await status("PATCH /v1/users/ada", { grant: ["r"] })).toBe(409);
  const revoke = rightsOfAllForms.map(({ access: _, ...range }) => range);
  expect(await status("PATCH /v1/roles/r", { grant: rightsOfAllForms, revoke })).toBe(200);
  expect(await status("PATCH /v1/roles/r", { revoke: [{ key: "none" }] })).toBe(404);
  for (const call of ["GET /v1/users", "GET /v1/users/ada", "GET /v1/roles", "GET /v1/roles/r", "GET /v1/auth"])
    expect([call, await status(call)]).toEqual([call, 200]);
  for (const call of ["GET /v1/users/eve", "DELETE /v1/users/eve", "GET /v1/roles/eve", "DELETE /v1/roles/eve"])
    expect([call, await status(call)]).toEqual([call, 404]);
  expect(await status("PATCH /v1/users/eve", { password: "z" })).toBe(404);
  expect(await status("DELETE /v1/roles/r")).toBe(200);
  expect(await status("POST /v1/auth", { enabled: false })).toBe(409);
}

/** The last: from then on every request needs a user. */
async function askAsStranger(api: DescribedApi, ask: Ask): Promise<void> {
  await ask("POST /v1/users", json({ name: "eve", password: "x" }));
  expect((await ask("POST /v1/auth", json({ enabled: true }))).status).toBe(200);
  const operations = api.operations.filter((operation) => Object.hasOwn(api.answersOf(operation), "401"));
  for (const operation of operations) {
    const call = callOf(operation);
    const body = operation.endsWith("/token")
      ? json({ user: "ada", password: "no", ttl: "1h" })
      : operation === "POST /v1/join"
        ? json(joinBody)
        : {};
    expect([call, (await ask(call, body)).status]).toEqual([call, 401]);
  }
  expect((await ask("POST /v1/auth/token", json({ user: "ada", password: "y", ttl: "1h" }))).status).toBe(200);
  const headers = { authorization: `Basic ${btoa("ada:y")}` };
  expect((await ask("GET /v1/auth", { headers })).status).toBe(200);
  expect((await ask("DELETE /v1/users/eve", { headers })).status).toBe(200);
}

async function askKeys(ask: Ask): Promise<void> {
  for (const path of ["/v1/kv/a", "/v1/kv?key=b"]) {
    await ask(`PUT ${path}`, { body: "1" });
    const { headers } = await ask(`GET ${path}`);
    const tag = headers.get("etag") ?? "";
    expect((await ask(`GET ${path}`, { headers: { "if-none-match": tag } })).status).toBe(304);
    expect((await ask(`GET ${path}`, { headers: { "if-match": '"99"' } })).status).toBe(412);
    const put = { headers: { "if-none-match": "*" }, body: "2" };
    expect((await ask(`PUT ${path}`, put)).status).toBe(412);
    expect((await ask(`DELETE ${path}`, { headers: { "if-match": '"99"' } })).status).toBe(412);
    expect((await ask(`PUT ${path}`, { headers: { "if-match": "2" } })).status).toBe(400);
    expect((await ask(`PUT ${path}`, { body: new Uint8Array(1024 * 1024 + 1) })).status).toBe(413);
    await ask(`DELETE ${path}`);
    expect((await ask(`GET ${path}`)).status).toBe(404);
    await ask(`PUT ${path}`, { body: "3" });
  }
  await ask("PUT /v1/kv?key=%ff", { body: Uint8Array.of(0xff) });
  await ask("GET /v1/kv?limit=1");
  await ask("GET /v1/kv");
  await ask("GET /v1/history?key=a&limit=1");
  await ask("GET /v1/history?key=a");
  await ask("GET /v1/history?key=%ff");
  await ask("GET /v1/deployments");
  await ask("GET /v1/types");
  await ask("PUT /v1/kv/doc/a", { body: "1" });
  const documentStatus = async (query: string, headers = {}) =>
    (await ask(`GET /v1/document?${query}`, { headers })).status;
  expect(await documentStatus("prefix=doc/")).toBe(200);
  expect(await documentStatus("prefix=doc/&wait=1ms", { "if-none-match": "*" })).toBe(304);
  expect(await documentStatus("prefix=none/")).toBe(404);
  expect(await documentStatus("consistency=stale")).toBe(409);
}

async function askLeases(ask: Ask): Promise<void> {
  for (const id of [7, 8]) await ask("POST /v1/leases", json({ ttl: "1h", id }));
  expect((await ask("POST /v1/leases", json({ ttl: "1h", id: 7 }))).status).toBe(409);
  expect((await ask("POST /v1/leases", { body: "no" })).status).toBe(400);
  expect((await ask("POST /v1/leases", { body: " ".repeat(64 * 1024 + 1) })).status).toBe(413);
  await ask("POST /v1/leases", json({ ttl: "1h" }));
  await ask("GET /v1/leases");
  await ask("GET /v1/leases?limit=1");
  for (const path of ["/v1/kv/l1?", "/v1/kv?key=l2&", "/v1/kv?key=%ff&"]) {
    await ask(`PUT ${path}lease=7`, { body: "1" });
    await ask(`PUT ${path}ttl=1h`, { body: "1" });
    expect((await ask(`PUT ${path}lease=99`, { body: "1" })).status).toBe(404);
    await ask(`PUT ${path}lease=7`, { body: "1" });
  }
  await ask("GET /v1/leases/7");
  await ask("GET /v1/leases/7?limit=1");
  await ask("POST /v1/leases/7/keep-alive");
  for (const call of ["GET /v1/leases/99", "DELETE /v1/leases/99", "POST /v1/leases/99/keep-alive"])
    expect((await ask(call)).status).toBe(404);
}

async function askBatches(ask: Ask): Promise<void> {
  const binary = { key_b64: "/w==", value_b64: "/w==" };
  const range = [
    { op: "del", prefix: "x/" },
    { op: "del", prefix_b64: "/w4=" },
    { op: "del", start: "x", end: "y" },
    { op: "del", start_b64: "/w4=", end_b64: "/w8=" },
  ];
  const ops = [
    { op: "put", key: "a", value: "1" },
    { op: "put", ...binary },
    { op: "put", key: "l", value: "1", lease: 7 },
    { op: "put", key: "l", value: "1", ttl: "1h" },
    { op: "put", key: "a", value: "1", if_absent: true },
    { op: "put", key: "a", value: "1", if_rev: 99 },
    { op: "get", key: "a" },
    { op: "get", key_b64: "/w==" },
    { op: "del", key: "none" },
    { op: "del", key_b64: "AA==", if_rev: 1 },
    ...range,
  ];
  await ask("POST /v1/batch", json({ ops }));
  const compare = [
    { key: "a", is: "=", value: "1" },
    { ...binary },
    { key: "a", target: "version", is: ">", number: 0 },
    { key: "a", exists: true },
    { prefix: "a", exists: true },
    ...[{ prefix_b64: "/w==" }, { start: "a", end: "b" }, { start_b64: "AA==", end_b64: "AQ==" }].map((range) => {
      return { ...range, target: "mod_revision", is: "<", number: 1_000_000 };
    }),
  ];
  const then = [
    { op: "put", key: "t", value: "1" },
    { op: "put", key_b64: "/v4=", value_b64: "/w==", lease: 7 },
    { op: "del", key: "none" },
    { op: "del", key_b64: "AA==" },
    ...range,
    { op: "get", key: "none" },
    { op: "get", key: "a" },
    { op: "get", key_b64: "/w==" },
    { op: "range", prefix: "", limit: 1 },
    { op: "range", prefix_b64: "/w==", keys_only: false },
    { op: "range", start: "a", end: "b" },
    { op: "range", start_b64: "/v4=", end_b64: "//8=" },
  ];
  const done = await ask("POST /v1/txn", json({ compare, then }));
  expect((await done.json()) as unknown).toMatchObject({ succeeded: true });
  await ask("POST /v1/txn", json({ compare: [{ key: "a", exists: false }], then, else: then }));
  const unleased = await ask("POST /v1/txn", json({ then: [{ op: "put", key: "l", value: "1", lease: 99 }] }));
  expect(unleased.status).toBe(404);
  const big = "v".repeat(1024 * 1024);
  await ask("PUT /v1/kv/big", { body: big });
  await ask("POST /v1/txn", json({ else: then, then: Array.from({ length: 9 }, () => ({ op: "get", key: "big" })) }));
  const tooLong = { body: new Uint8Array(6 * 1024 * 1024 + 1) };
  for (const call of ["POST /v1/batch", "POST /v1/txn"]) {
    expect((await ask(call, tooLong)).status).toBe(413);
    expect((await ask(call, { body: "{" })).status).toBe(400);
  }
}

async function askHistory(api: DescribedApi, ask: Ask): Promise<void> {
  const half = "w".repeat(600 * 1024);
  await ask("POST /v1/txn", json({ then: ["w1", "w2"].map((key) => ({ op: "put", key, value: half })) }));
  await ask("DELETE /v1/kv?prefix=w/");
  await ask("DELETE /v1/kv?key=%ff");
  for (const query of ["from=2&previous=true", "initial=true"]) {
    const watch = await ask(`GET /v1/watch?${query}`);
    let seen = "";
    const newest = Number(watch.headers.get("x-proa-revision"));
    for await (const bytes of watch.body ?? []) {
      seen += new TextDecoder().decode(bytes);
      if (seen.includes(`id: ${newest}\n`) && seen.endsWith("\n\n")) break;
    }
    for (const [, data = ""] of seen.matchAll(/^data: (.*)$/gm)) api.checkEvent("GET /v1/watch", data);
  }
  expect((await ask("GET /v1/watch?from=9999")).status).toBe(404);
  await ask("POST /v1/level", json({ level: 1 }));
  await ask("POST /v1/auth/expiries", json({ tokens: [{ id: "a", expires_at: 1 }] }));
  for (const age of ["1h", "none"]) {
    await ask("PATCH /v1/settings", json({ history_age: age, history_deployments: age === "none" ? 10 : 5 }));
    await ask("GET /v1/settings");
  }
  expect((await ask("GET /v1/kv?at=0s")).status).toBe(200);
  for (const method of ["PUT", "DELETE"]) await ask(`${method} /v1/kv/dated`);
  await ask("GET /v1/history?key=dated");
  for (const [revision, status] of [
    [3, 200],
    [3, 410],
    [9999, 404],
  ] as const)
    expect((await ask("POST /v1/compact", json({ revision }))).status).toBe(status);
  expect((await ask("GET /v1/history?key=a&at=1h")).status).toBe(410);
  expect((await ask("GET /v1/document?prefix=doc/&revision=2")).status).toBe(410);
  for (const [query, status] of [
    ["start=a&limit=1&revision=3", 200],
    ["start=%FF", 200],
    ["revision=2", 410],
    ["revision=9999", 404],
  ] as const)
    expect((await ask(`GET /v1/digest?${query}`)).status).toBe(status);
  await ask("GET /v1/settings");
  await ask("GET /v1/backup");
  await ask("PATCH /v1/settings", json({ history_bytes: 1 << 20, request_bytes: 1 << 20 }));
  expect((await ask("PATCH /v1/settings", json({ history_revisions: 1, request_answers: 1 }))).status).toBe(200);
  expect((await ask("PATCH /v1/settings", json({ history_revisions: 0 }))).status).toBe(400);
  const anotherBody = (call: string): Init => (call.startsWith("PUT") ? { body: "2" } : {});
  // Two requests with an id, of which one answer is kept: the first again has expired.
  const calls = [
    ["PUT /v1/kv/i", { body: "1" }],
    ["DELETE /v1/kv/i", {}],
    ["PUT /v1/kv?key=i", { body: "1" }],
    ["DELETE /v1/kv?key=i", {}],
    ["POST /v1/txn", json({ then: [{ op: "put", key: "i", value: "1" }] })],
    ["POST /v1/leases", json({ ttl: "1h" })],
    ["POST /v1/leases/7/keep-alive", {}],
    ["DELETE /v1/leases/8", {}],
  ] as const;
  for (const [call, init] of calls) {
    const born = (await ask("GET /v1/settings")).headers.get("x-proa-applied") ?? "";
    const once = (seq: number, [asked, how]: readonly [string, Init]): Promise<Response> =>
      ask(asked, { ...how, headers: { "idempotency-key": `${born}-s.${seq}` } });
    const [first, other] = [await once(1, [call, init]), await once(2, calls[0])];
    expect([call, first.status, other.status, (await once(1, [call, init])).status]).toEqual([call, 200, 200, 409]);
    expect([call, (await once(2, [call, { ...init, ...anotherBody(call) }])).status]).toEqual([call, 422]);
  }
  for (const call of ["GET /v1/kv/a?revision=2", "GET /v1/kv?prefix=a&revision=2", "GET /v1/watch?from=2"])
    expect([call, (await ask(call)).status]).toEqual([call, 410]);
}

async function askEvents(api: DescribedApi, ask: Ask): Promise<void> {
  const seen = await (await ask("GET /v1/events?follow=false")).text();
  for (const [, data = ""] of seen.matchAll(/^data: (.*)$/gm)) api.checkEvent("GET /v1/events", data);
  for (const event of samples) api.checkEvent("GET /v1/events", JSON.stringify(eventJson(event)));
  const open: Response[] = [];
  while (open.at(-1)?.status !== 503) open.push(await ask("GET /v1/events")); // more clients than one node serves
  for (const response of open) await response.body?.cancel();
}

async function askCluster(ask: Ask): Promise<void> {
  await ask("GET /metrics");
  await ask("GET /v1/machine?sync=true&files=true");
  await ask("GET /metrics", { headers: { accept: "application/openmetrics-text" } });
  await ask("GET /v1/nodes");
  await ask("GET /livez");
  await ask("GET /readyz");
  await ask("GET /v1/openapi.json");
  await (await ask("GET /v1/snapshot")).body?.cancel();
  for (const call of [
    "POST /v1/leader/transfer",
    "POST /v1/members",
    "POST /v1/level",
    "POST /v1/compact",
    "POST /v1/erase",
    "POST /v1/scrub",
    "POST /v1/auth/expiries",
  ]) {
    expect((await ask(call, { body: "no" })).status).toBe(400);
    expect((await ask(call, { body: " ".repeat(64 * 1024 + 1) })).status).toBe(413);
  }
  expect((await ask("POST /v1/leader/transfer", json({ to: 7 }))).status).toBe(409);
  expect((await ask("POST /v1/members", json({ promote: 7 }))).status).toBe(404);
  expect((await ask("POST /v1/members", json({ remove: 1 }))).status).toBe(409);
  await ask("POST /v1/members", json({ set: [1], plan: true }));
  const move = { id: 7, replicate: "127.0.0.1:1", service: "127.0.0.1:2" };
  expect((await ask("POST /v1/members", json({ move, plan: false }))).status).toBe(409);
}

/** `fetch` cannot upgrade. */
async function openRpc(api: DescribedApi, { url }: TestNode): Promise<void> {
  const socket = new WebSocket(`${url.replace("http", "ws")}/rpc`);
  const opened = await new Promise<boolean>((resolve) => {
    socket.onopen = () => resolve(true);
    socket.onerror = () => resolve(false);
  });
  socket.close();
  if (opened) api.note("GET /rpc", 101);
  await api.ask(url, "GET /rpc");
}

/** An unknown parameter is refused with a list of the known ones: they must be those of the document. */
async function namesOfParameters(api: DescribedApi, url: string): Promise<void> {
  const asking = api.operations.filter((operation) => !/\/(livez|readyz|rpc)$/.test(operation));
  for (const operation of asking) {
    const response = await api.ask(url, `${callOf(operation)}?zzzzzzzzzzzz=1`);
    expect([operation, response.status]).toEqual([operation, 400]);
    const accepted = /^this request takes (.*)$/.exec(String((await errorOf(response))["hint"]))?.[1] ?? "";
    const names = accepted === "no parameters" ? [] : accepted.split(", ");
    expect([operation, [...api.parameters(operation, "query")].sort()]).toEqual([operation, names.sort()]);
  }
}

async function askThree(api: DescribedApi, { cluster, leader, follower, other: third }: Scene): Promise<void> {
  const post = async (path: string, body: object, status = 200): Promise<void> => {
    const response = await api.ask(follower.url, `POST ${path}`, json(body));
    expect([response.status, await response.json()]).toMatchObject([status, {}]);
  };
  await until(() => leader.node.status(0).peers.every(({ rtt_ms }) => rtt_ms !== null));
  for (const path of ["/api/status", "/v1/nodes", "/v1/members"]) await api.ask(leader.url, `GET ${path}`);
  await post("/v1/leader/transfer", { to: follower.id });
  const handlers = cluster.handlersOf(third.id);
  await cluster.setHandlers(third.id, null);
  await api.ask(follower.url, "GET /v1/nodes");
  await cluster.setHandlers(third.id, handlers);
  await askWhileBehind(api, await cluster.join(4));
  await cluster.isolate(4);
  await post("/v1/members", { add: { ...serverOf(4), replicate: "n4:9" }, plan: false });
  await post("/v1/members", { move: serverOf(4), plan: false });
  expect(await (await api.ask(follower.url, "GET /v1/nodes")).text()).toContain("catching_up");
  cluster.heal();
  await cluster.caughtUp();
  await post("/v1/members", { promote: 4, plan: false });
  await post("/v1/members", { remove: third.id, plan: false });
  await until(() => third.node.view(0).removed);
  await api.ask(third.url, "GET /readyz");
  await api.ask(third.url, "GET /v1/members");
}

/** A node that the cluster has not added yet serves only probes and its own progress. */
async function askWhileBehind(api: DescribedApi, { url }: TestNode): Promise<void> {
  const calls = api.operations.filter(
    (call) => !call.includes("/v1/spaces/{space}/") && !/\/(rpc|livez|api\/status)$/.test(call),
  );
  const answers = await Promise.all(calls.map((call) => api.ask(url, call.replace(/\{\w+\}/, "7"), quick)));
  expect(calls.filter((_, at) => answers[at]?.status !== 503)).toEqual([]);
  expect(await (await api.ask(url, "GET /api/status")).json()).toMatchObject({
    catching_up: true,
    revision: 0,
    key_count: 0,
    state_hash: "",
  });
}

const writes: readonly (readonly [call: string, init: Init])[] = [
  ["PUT /v1/kv/a", { body: "1" }],
  ["DELETE /v1/kv/a", {}],
  ["PUT /v1/kv?key=a", { body: "1" }],
  ["DELETE /v1/kv?key=a", {}],
  ["POST /v1/txn", json({ then: [{ op: "del", key: "a" }] })],
  ["POST /v1/leases", json({ ttl: "1h" })],
  ["POST /v1/leases/7/keep-alive", {}],
  ["DELETE /v1/leases/7", {}],
  ["PATCH /v1/settings", json({ request_answers: 7 })],
  ["POST /v1/compact", json({ revision: 2 })],
  ["POST /v1/members", json({ add: serverOf(4) })],
  ["POST /v1/leader/transfer", json({})],
];

async function askWithoutMajority(api: DescribedApi, cluster: VirtualCluster): Promise<void> {
  const expectAll = async (url: string, calls: typeof writes, status: number): Promise<void> => {
    const answers = await Promise.all(calls.map(([call, init]) => api.ask(url, call, { ...init, ...quick })));
    expect(calls.map(([call], at) => [call, answers[at]?.status])).toEqual(calls.map(([call]) => [call, status]));
  };
  await expectAll(cluster.at(1).url, writes.slice(0, 1), 200); // so that there is something to compact
  // Cut off while it leads: what it was asked just then may or may not come to be. A transfer lets nothing else in.
  for (const calls of [writes.slice(0, -1), writes.slice(-1)]) {
    cluster.heal();
    await cluster.caughtUp();
    const { id, url } = await cluster.agreedLeader();
    await cluster.isolate(id);
    await expectAll(url, calls, 504);
  }
  await cluster.loseLeader(...cluster.ids);
  const { url } = cluster.at(1);
  await askJoinWithoutLeader(api, url);
  await expectAll(url, writes, 503);
  for (const path of [
    "/v1/kv/a",
    "/v1/kv",
    "/v1/history?key=a",
    "/v1/leases",
    "/v1/leases/7",
    "/v1/watch",
    "/v1/settings",
    "/v1/snapshot",
    "/v1/digest?revision=9999",
    "/v1/spaces",
    "/v1/spaces/a",
  ])
    expect([path, (await api.ask(url, `GET ${path}`, quick)).status]).toEqual([path, 503]);
  const changes = [
    ["POST /v1/spaces", { name: "a" }],
    ["PATCH /v1/spaces/a", { quota_bytes: 1 }],
    ["DELETE /v1/spaces/a", {}],
  ] as const;
  for (const [call, body] of changes)
    expect([call, (await api.ask(url, call, { ...json(body), ...quick })).status]).toEqual([call, 503]);
}
