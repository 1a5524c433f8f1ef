/** A CA that has ended has no access through a node that missed the end. The simulator checks the rules without real TLS. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { createServer } from "node:tls";
import { dirname, join } from "node:path";
import { ensureSecret, writeFaults } from "../../src/demo/fault_files.ts";
import { nullIfFailed } from "../../src/lib/errors.ts";
import { connect } from "../../src/connect.ts";
import { keyIdOf } from "../../src/net/tls/inspect.ts";
import { freePort } from "../helpers/free_port.ts";
import { extendedTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { JsonSocket } from "../protocols/etcd/json_socket.ts";
import { type EmbeddedHost, staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { type LocalHost, pki } from "./host.ts";

interface Identity {
  readonly cert?: Buffer;
  readonly key?: Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The certificate that `host` has at this moment. */
function identityOf({ home }: LocalHost, name = "root"): Identity {
  const read = (extension: string): Buffer => readFileSync(join(home, pki, `${name}.${extension}`));
  return { cert: read("crt"), key: read("key") };
}

/** Sends one request on a new connection. The status is 0 if there is no response. */
function send(identity: Identity, url: string, body?: unknown): Promise<{ status: number; text: string }> {
  const options = { ...identity, method: body === undefined ? "GET" : "POST", rejectUnauthorized: false, agent: false };
  return new Promise((resolve) => {
    request(`https://${url}`, options, (response) => {
      let text = "";
      response.on("data", (chunk) => (text += String(chunk)));
      response.on("error", () => undefined).on("close", () => resolve({ status: response.statusCode ?? 0, text }));
    })
      .on("error", () => resolve({ status: 0, text: "" }))
      .end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** Unlike `proa cert rotate`, this does not wait until all nodes know of the end. */
async function endOverlap(host: LocalHost): Promise<void> {
  const status = async (): Promise<string> => (await send(identityOf(host), `${host.service}/v1/ca`)).text;
  const { previous } = JSON.parse(await status()) as { previous: { fingerprint: string } };
  await send(identityOf(host), `${host.service}/v1/ca/rotation`, { replace: previous.fingerprint, overlap_ms: 0 });
  await until("the old CA has ended", async () => (await status()).includes('"previous":null'));
}

const hourMs = 3_600_000;
const ada = { name: "ada", password: "secret", roles: ["root"] };

/** Starts the voter `a` and the learner `b`. Returns the etcd port of `b`. */
async function startPair(a: EmbeddedHost, b: EmbeddedHost): Promise<number> {
  const etcdPort = await freePort();
  await a.init();
  await b.join(a, `--learner --allow-faults ~/faults --etcd-port ${etcdPort} --etcd-token-ttl 30s`);
  await a.connect().put("k", "v");
  return etcdPort;
}

async function setCutOff(learner: LocalHost, cut: boolean): Promise<void> {
  const directory = join(learner.home, "faults");
  writeFaults(
    directory,
    [1, 2].map((from) => ({ from, to: 3 - from, cut, delayMs: 0, jitterMs: 0, drop: 0 })),
  );
  const identity = { ...identityOf(learner), headers: { "x-proa-secret": ensureSecret(directory) } };
  expect((await send(identity, `${learner.service}/v1/faults`, {})).status).toBe(200);
}

for (const hasUsers of [true, false]) {
  extendedTest(
    `a node that is cut off, or restarts alone, serves only the new CA ${hasUsers ? "with" : "without"} users`,
    withEmbeddedHosts(async (a, b) => {
      const etcdPort = await startPair(a, b);
      const old = [identityOf(a)];
      if (hasUsers) {
        await a.admin.addUser(ada);
        const { token } = await a.admin.signIn({ user: ada.name, password: ada.password });
        old.push({ headers: { authorization: `Bearer ${token}` } });
      } else await a.admin.setAuth(false);
      await a.ok(`cp -r ${pki} old`);
      await a.rotate(hourMs);
      const statusesOf = async (identities: readonly Identity[]): Promise<readonly number[]> => {
        const paths = ["/v1/kv/k?consistency=stale", "/v1/snapshot?consistency=stale", "/api/status", "/metrics"];
        const responses = identities.flatMap((identity) => [
          ...paths.map((path) => send(identity, b.service + path)),
          send(identity, `127.0.0.1:${etcdPort}/v3/kv/range`, { key: "aw==", serializable: true }),
        ]);
        return [...new Set((await Promise.all(responses)).map(({ status }) => status))];
      };
      for (const identity of old) expect(await statusesOf([identity])).toEqual([200]);

      const tls = { cert: join(a.home, "old/root.crt") };
      const open = connect({ endpoints: [b.service], tls, timeoutMs: 30_000 });
      try {
        await open.get("k", { consistency: "stale" });
        await setCutOff(b, true);
        await endOverlap(a);
        const read = open.get("k", { consistency: "stale", timeoutMs: 1000 }).then(
          () => "served",
          () => "rejected",
        );
        expect([await statusesOf(old), await read]).toEqual([[503], "rejected"]);
      } finally {
        await open.close();
      }
      expect(await statusesOf([identityOf(a)])).toEqual([200]);

      await b.restart();
      expect(await statusesOf(old)).toEqual([503]);
      await setCutOff(b, false);
      await b.logs("the old CA has ended");
      for (const identity of old) expect((await send(identity, `${b.service}/v1/snapshot`)).status).toBe(401);
    }),
  );
}

test(
  "a node that is cut off serves no request of the old CA on an etcd stream that was opened earlier",
  withEmbeddedHosts(async (a, b) => {
    const etcdPort = await startPair(a, b);
    const old = { ...identityOf(a), rejectUnauthorized: false };
    await a.rotate(hourMs);
    const session = connectHttp2(`https://127.0.0.1:${etcdPort}`, old).on("error", () => undefined);
    const path = "/etcdserverpb.Maintenance/Snapshot";
    const snapshot = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
    let snapshotBytes = 0;
    snapshot.on("data", (chunk: Buffer) => (snapshotBytes += chunk.length));
    await once(session, "remoteSettings");
    const watch = await JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/watch`, [], old);
    const renewals = await JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/lease/keepalive`, [], old);
    for (const id of ["1", "2"]) {
      watch.send({ create_request: { key: "aw==", watch_id: id } });
      renewals.send({ ID: id });
    }
    for (const id of ["1", "2"]) {
      expect(await watch.next()).toMatchObject({ result: { watch_id: id } });
      expect(await renewals.next()).toMatchObject({ result: { ID: id } });
    }
    const range = await JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/kv/range`, [], old);
    expect((await send(old, `${b.service}/v1/kv/k`)).status).toBe(200); // the earlier calls have been admitted too
    await setCutOff(b, true);
    range.send({ key: "aw==", serializable: true });
    await endOverlap(a);
    watch.send({ progress_request: {} });
    await once(snapshot.end(Buffer.alloc(5)), "close");
    session.destroy();
    expect([snapshotBytes, await range.next()]).toMatchObject([0, { message: "etcdserver: no leader" }]);
    expect(await watch.next()).toMatchObject({ error: { message: "etcdserver: no leader" } });
  }),
);

test(
  "a node that is cut off sends no change of its own space to a watch of the old CA",
  withEmbeddedHosts(async (a, b) => {
    await startPair(a, b);
    const old = { ...identityOf(a), rejectUnauthorized: false, agent: false };
    await a.admin.createSpace({ name: "team", voters: [2] });
    await a.connect({ space: "team" }).put("public", "v");
    await a.rotate(hourMs);
    const space = `${b.service}/v1/spaces/team`;
    const [watch] = await once(request(`https://${space}/watch?from=1`, old).end(), "response");
    let received = "";
    watch.on("error", () => undefined).on("data", (chunk) => (received += String(chunk)));
    await until(() => received.includes("public"));
    await setCutOff(b, true);
    await endOverlap(a);
    await a
      .connect({ endpoints: [b.service], space: "team", tls: { cert: join(a.home, pki, "root.crt") } })
      .put("secret", "v");
    await until("the watch gets the change or ends", () => received.includes("secret") || watch.destroyed);
    expect(received).not.toContain("secret");
  }),
);

test(
  "the certificate of a removed node gets nothing on the connections that it opened earlier",
  withEmbeddedHosts(async (a, b) => {
    const etcdPort = await freePort();
    await a.init(`--etcd-port ${etcdPort}`);
    await b.join(a, "--learner");
    await b.kill();
    await a.admin.setAuth(false);
    const identity = { ...identityOf(b, "node"), rejectUnauthorized: false };
    const watch = await JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/watch`, [], identity);
    const renewals = await JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/lease/keepalive`, [], identity);
    await using client = connect({ endpoints: [a.service], tls: { cert: join(b.home, pki, "node.crt") } });
    const areServed = async (timeoutMs: number): Promise<readonly boolean[]> => {
      watch.send({ create_request: { key: "aw==" } });
      renewals.send({ ID: 1 });
      const put = await client.put("other", "v", { timeoutMs }).catch(nullIfFailed);
      return [put !== null, "result" in (await watch.next()), "result" in (await renewals.next())];
    };
    expect(await areServed(30_000)).toEqual([true, true, true]);
    await a.admin.removeMember(2);
    expect(await areServed(1000)).toEqual([false, false, false]);
  }),
);

test(
  "deleting a CA from the operator's own CA file closes the connections of that CA only",
  withEmbeddedHosts(async (a) => {
    await a.ok("proa cert ca && proa cert client old && proa cert ca --renew");
    await a.ok("proa cert node 127.0.0.1 --name node && proa cert client new");
    const etcdPort = await freePort();
    await a.embed(`${staticFlags(a)} --cert ~/tls/node.crt --etcd-port ${etcdPort}`);
    const read = (file: string): Buffer => readFileSync(join(a.home, "tls", file));
    const identity = (name: string) => ({
      cert: read(`${name}.crt`),
      key: read(`${name}.key`),
      rejectUnauthorized: false,
    });
    const open = (name: string) => JsonSocket.open(`wss://127.0.0.1:${etcdPort}/v3/watch`, [], identity(name));
    const watch = (socket: JsonSocket): Promise<string> => {
      socket.send({ create_request: { key: "aw==" } });
      return Promise.race([once(socket.raw, "message").then(() => "served"), socket.closed.then(() => "closed")]);
    };
    const sockets = [await open("old"), await open("new")];
    expect(await Promise.all(sockets.map(watch))).toEqual(["served", "served"]);
    await a.ok("sed '/END CERTIFICATE/q' tls/ca.crt > first && mv first tls/ca.crt");
    await until(
      "the file is reloaded",
      async () => (await send(identity("old"), `${a.service}/v1/kv/k`)).status === 401,
    );
    expect(await Promise.all(sockets.map(watch))).toEqual(["closed", "served"]);
  }),
);

extendedTest(
  "an etcd call that waits for a leader during an overlap extends its token",
  withEmbeddedHosts(async (a, b) => {
    const etcdPort = await startPair(a, b);
    await a.admin.addUser(ada);
    await a.rotate(hourMs);
    const signIn = await send({}, `127.0.0.1:${etcdPort}/v3/auth/authenticate`, { name: "ada", password: "secret" });
    const headers = { authorization: JSON.parse(signIn.text).token, "grpc-metadata-hasleader": "true" };
    await setCutOff(b, true);
    await until("the extension is saved", async () => {
      expect((await send({ headers }, `127.0.0.1:${etcdPort}/v3/kv/range`, { key: "aw==" })).status).toBe(503);
      return existsSync(join(b.home, pki, "../token_expiries.json"));
    });
  }),
);

extendedTest(
  "a node that has confirmed the new CA and restarts alone takes no certificate of the old CA for a node",
  withEmbeddedHosts(async (a, b) => {
    await startPair(a, b);
    const old = identityOf(a, "node");
    const oldKeyId = keyIdOf(await a.ok(`cat ${pki}/ca.crt`));
    await a.rotate(hourMs);
    await Promise.all([a.kill(), b.kill()]);
    expect(await b.ok(`cat ${pki}/ca.superseded`)).toBe(oldKeyId);
    const outcome = Promise.withResolvers<string>();
    const peerPort = createServer(old, (socket) => socket.on("error", () => undefined).resume());
    const clientPort = createServer(old, (socket) => {
      socket.on("error", () => undefined).on("data", () => outcome.resolve("sent a request"));
      socket.on("close", () => outcome.resolve("disconnected"));
    }).on("tlsClientError", () => outcome.resolve("disconnected"));
    await once(peerPort.listen(Number(a.peer.split(":")[1]), "127.0.0.1"), "listening");
    await once(clientPort.listen(Number(a.service.split(":")[1]), "127.0.0.1"), "listening");
    try {
      await b.restart("this certificate was signed by the old CA");
      const { status } = await send(old, `${b.service}/v1/join/members`);
      expect([status, await outcome.promise]).toEqual([401, "disconnected"]);
    } finally {
      peerPort.close();
      clientPort.close();
    }
  }),
);

test(
  "a rotation waits for a node that has the new key but still accepts old node certificates",
  withEmbeddedHosts(async (a, b, c) => {
    await startPair(a, b);
    await c.join(a, "--learner");
    await c.kill();
    const status = async (): Promise<string> => (await send(identityOf(a), `${a.service}/v1/ca`)).text;
    await send(identityOf(a), `${a.service}/v1/ca/rotation`, { replace: JSON.parse(await status()).fingerprint });
    await until("only node 3 lacks the new CA", async () => (await status()).includes('"waiting_for":[3]'));
    await b.kill();
    await c.restart();
    await until("node 3 has confirmed", async () => (await status()).includes('"waiting_for":[2]'));
    expect(await status()).not.toContain('"previous":null');
    await a.fails("proa cert rotate --force", 7, "node 2 missed the end of the old CA, and may pass");
    // The suggested command does not wait for the node that was left out.
    await a.fails("proa cert rotate --overlap 24h --force --timeout 30s", 0, "node 2 is left out");
  }),
);

extendedTest(
  "a repaired node that a rotation had left out drops the old CA",
  withEmbeddedHosts(async (a, b) => {
    await startPair(a, b);
    const old = identityOf(a);
    await b.kill();
    await a.ok(`proa cert rotate --force && proa node repair --yes --data ${b.home}/${pki}/..`);
    await b.restart("the old CA has ended");
    expect((await send(old, `${b.service}/v1/snapshot?consistency=stale`)).status).toBe(401);
    expect(await b.ok(`proa get k -e ${b.service}`)).toBe("v");
  }),
);

test(
  "a restore and a recovery end the overlap of their data, and name the CA that they trust",
  withEmbeddedHosts(async (a) => {
    await a.init();
    const old = identityOf(a);
    await a.ok("proa backup save before");
    const status = JSON.parse(await a.ok("proa cert rotate --overlap 1h --json"));
    const current = identityOf(a);
    await a.ok("proa backup save during");
    await a.kill();
    const early = await a.run("proa -q backup restore before --data early");
    expect(early.stderr).toContain(`trusts only the CA proa (${status.previous?.fingerprint.slice(0, 16)}`);
    for (const [command, data] of [
      [`backup restore during --id 1 --servers 1,${a.at}`, "restored"],
      ["node recover --yes", dirname(pki)],
    ]) {
      const result: unknown = JSON.parse(await a.ok(`proa ${command} --data ${data} --json`));
      await a.embed(`--existing --data ~/${data}`);
      expect((await send(current, `${a.service}/v1/ca`)).text).toContain('"previous":null');
      expect((await send(old, `${a.service}/v1/users`)).status).toBe(401);
      expect(result).toMatchObject({ trusted_ca: { fingerprint: status.fingerprint } });
      expect(a.log).toContain(status.fingerprint);
      await a.kill();
    }
  }),
);

test(
  "a recovery names the clients that the end of its rotation locks out, and they hold up no later rotation",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.admin.addUser({ name: "ci", password: null });
    await a.ok("proa context export ci.json --for ci");
    await a.rotate(hourMs);
    await a.kill();
    await a.fails("proa node recover", 2, "these clients need a new context: ci (");
    await a.ok("proa node recover --yes");
    await a.embed("--existing");
    expect(await a.ok("proa cert ls")).not.toContain(" ci ");
    const { fingerprint } = await a.admin.ca();
    expect((await a.admin.rotateCa({ replace: fingerprint })).held_by).toEqual([]);
  }),
);
