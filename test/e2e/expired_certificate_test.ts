/** A client certificate expires while its connections are open, on the real ports. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { issueCertificate } from "../../src/net/tls/issue.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";

const lacking = missing(["etcdctl", "curl"]);
/** Enough to start the clients on a busy machine. */
const lifetimeMs = 8000;

test.skipIf(lacking !== null)(
  `an expired certificate loses its connections on every port, and resumes no session${leftOut(lacking)}`,
  withEmbeddedHosts(async (a) => {
    const read = (file: string): string =>
      existsSync(join(a.home, file)) ? readFileSync(join(a.home, file), "utf8") : "";
    const etcdPort = await freePort();
    await a.ok("proa cert ca && proa cert node 127.0.0.1 --name node && proa cert client admin");
    await a.embed(`${staticFlags(a)} --etcd-port ${etcdPort} --cert ~/tls/node.crt`);
    const admin = a.connect({ tls: { cert: join(a.home, "tls/admin.crt") } });
    await admin.put("k", "before");
    const ca = { cert: read("tls/ca.crt"), key: read("tls/ca.key") };
    const validity = { from: new Date(0), until: new Date(Date.now() + lifetimeMs) };
    const ada = await issueCertificate(ca, { kind: "client", subject: { commonName: "ada" }, validity });
    writeFileSync(join(a.home, "tls/ada.crt"), ada.cert);
    writeFileSync(join(a.home, "tls/ada.key"), ada.key, { mode: 0o600 });

    const dial = (port: number, session?: Buffer) => {
      const socket = connect({ host: "127.0.0.1", port, ca: ca.cert, ...ada, session });
      const seen = { text: "", session, closed: once(socket, "close"), socket };
      socket.on("data", (data) => (seen.text += data)).on("session", (ticket) => (seen.session = ticket));
      return seen;
    };
    const servicePort = Number(a.service.split(":")[1]);
    const get = "GET /v1/kv/k HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
    const keepAlive = dial(servicePort);
    keepAlive.socket.write(get);
    const webSocket = dial(etcdPort);
    const upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ";
    webSocket.socket.write(`GET /v3/watch HTTP/1.1\r\nHost: 127.0.0.1\r\n${upgrade}${"A".repeat(22)}==\r\n\r\n`);
    const files = "--cacert tls/ca.crt --cert tls/ada.crt --key tls/ada.key";
    const [etcd, asAda] = [`https://127.0.0.1:${etcdPort}`, `-e ${a.service} --cert tls/ada.crt`];
    const clients = {
      lock: a.run(`proa lock job --ttl 3s ${asAda} -- sh -c 'echo before >lock; exec sleep 600'`),
      watch: a.run(`proa watch k --from 1 ${asAda} >watch`),
      events: a.run(`curl -sN ${files} 'https://${a.service}/v1/watch?key=k&from=1' >events`),
      gateway: a.run(
        `curl -sN ${files} ${etcd}/v3/watch -d '{"create_request":{"key":"aw==","start_revision":1}}' >gateway`,
      ),
      grpc: a.run(`ETCDCTL_API=3 etcdctl --endpoints ${etcd} ${files} watch k --rev 1 >grpc`),
    };
    const outputs = (): string[] => Object.keys(clients).map(read);
    await until("all clients are served", () => outputs().every((text) => /before|YmVmb3Jl/.test(text)));
    expect([keepAlive.text, webSocket.text].map((text) => text.slice(9, 12))).toEqual(["200", "101"]);

    await Promise.all([keepAlive.closed, webSocket.closed]);
    await admin.put("k", "after");
    const [lock, watch] = await Promise.all(Object.values(clients));
    expect(outputs().join()).not.toMatch(/after|YWZ0ZXI/);
    expect(lock.stderr).toContain("the certificate of ada expired");
    expect(watch).toMatchObject({ status: 8, stderr: expect.stringContaining("the certificate of ada expired") });

    const resumed = dial(servicePort, keepAlive.session);
    resumed.socket.write(get);
    await until("the node responds", () => resumed.text.includes("}"));
    resumed.socket.destroy();
    expect(resumed.text).toMatch(/^HTTP\/1.1 401 .*the certificate of ada expired/s);
  }),
);
