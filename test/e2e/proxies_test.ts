/** Clients that reach a node through nginx, or over a slow link. */
import { expect, test } from "bun:test";
import { connect, createServer, type Socket } from "node:net";
import { enableUsers } from "../service/users.ts";
import { proa } from "../cli/proa.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { withNginx } from "./nginx.ts";
import { withSingleNode } from "../cluster/single_node.ts";

const noNginx = missing(["nginx"]);

test.skipIf(noNginx !== null)(
  `behind nginx, a path prefix works, watches stream and a dropped upgrade is reported${leftOut(noNginx)}`,
  () =>
    withSingleNode(async ({ service }) => {
      const front = `127.0.0.1:${await freePort()}`;
      const pass = `proxy_pass http://127.0.0.1:${service.port}/;`;
      const upgrade =
        "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;";
      const locations = `location /bare/ { ${pass} } location /Full/kv/ { ${pass} ${upgrade} }`;
      await withNginx({ front, locations }, async () => {
        const through = (path: string, line: string) => proa(["-e", `http://${front}/${path}/`, ...line.split(" ")]);
        expect((await through("bare", "wait ready --timeout 30s")).status).toBe(0);
        expect((await through("bare", "put a changed")).stdout).toBe("ok rev=2\n");
        expect((await through("Full/kv", "lock x -- echo held")).stdout).toBe("held\n");
        expect((await through("bare", "lock x --timeout 2s -- true")).stderr).toContain("WebSocket upgrade failed");
        let events = "";
        for await (const bytes of (await fetch(`http://${front}/bare/v1/watch?key=a&from=2`)).body ?? []) {
          events += Buffer.from(bytes).toString();
          if (events.includes("changed")) break;
        }
        expect(events).toContain("changed");
      });
    }),
);

test("commands work when a round trip exceeds every internal first-attempt timeout", () =>
  withSingleNode(async ({ service }) => {
    const { port } = service;
    await proa(["put", "a", "1", "-e", `127.0.0.1:${port}`]);
    const relay = (from: Socket, to: Socket): void => {
      from.on("data", (bytes) => setTimeout(() => to.write(bytes), 600));
      from.on("close", () => setTimeout(() => to.end(), 600)).on("error", () => undefined);
    };
    const front = await freePort();
    const link = createServer((client) => {
      const node = connect(port, "127.0.0.1");
      relay(client, node);
      relay(node, client);
    }).listen(front, "127.0.0.1");
    try {
      const lines = [
        "put b 2",
        "get a",
        "kv export",
        "watch a --from 2 --count 1",
        "wait ready",
        "wait leader",
        "cluster status",
      ];
      const env = { PROA_ENDPOINTS: `127.0.0.1:${front}`, PROA_TIMEOUT: "40s" };
      const ends = await Promise.all(lines.map(async (line) => [line, (await proa(line.split(" "), { env })).status]));
      expect(ends).toEqual(lines.map((line) => [line, 0]));
    } finally {
      link.close();
    }
  }));

test("a lock that is lost because its token expired reports the cause", () =>
  withSingleNode(async (single) => {
    await enableUsers(single);
    const env = { PROA_ENDPOINTS: single.endpoint };
    const { stdout } = await proa(["auth", "token", "--user", "root:r00t", "--ttl", "3s"], { env });
    const { stderr } = await proa(["lock", "x", "--ttl", "3s", "--", "sleep", "30"], {
      env: { ...env, PROA_TOKEN: stdout },
    });
    expect(stderr).toContain("the token has expired");
  }));
