/** The default endpoints of commands. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { explain } from "../../cli/client/error_hints.ts";
import type { Context } from "../../cli/context.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { demoDirectory, demoEndpointsFile } from "../../src/demo/paths.ts";
import { desertedEndpoint } from "../client/foreign_server.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { proa } from "./proa.ts";
import { withDemo } from "../e2e/local_demo.ts";
import { demoServices } from "../../src/demo/demo_services.ts";

test("the demo stores its state according to the XDG specification", () => {
  expect(demoDirectory({ HOME: "/u" })).toBe(join("/u", ".local", "state", "proa", "demo"));
  expect(demoDirectory({ HOME: "/u", XDG_STATE_HOME: "/s" })).toBe(join("/s", "proa", "demo"));
  expect(demoDirectory({ HOME: "/u", XDG_STATE_HOME: "relative" })).toBe(join("/u", ".local", "state", "proa", "demo"));
  expect(demoDirectory({})).toBe(null);
});

test("the hint names PROA_ENDPOINTS as the source of the endpoints, unless the flag overrides it", async () => {
  const endpoint = await desertedEndpoint();
  const env = { PROA_ENDPOINTS: endpoint };
  const hint = `hint: the endpoints come from PROA_ENDPOINTS=${endpoint}: start these nodes, or run: unset PROA_ENDPOINTS\n`;
  for (const line of ["get a", "cluster status"]) expect((await proa(line.split(" "), { env })).stderr).toEndWith(hint);
  expect((await proa(["get", "a", "-e", endpoint], { env })).stderr).toContain(
    "hint: check the address, or start the node",
  );
});

test("a client without credentials learns that it has used the peer port of a secure node", () =>
  withDemo(async (demo) => {
    expect((await demo.proa("demo up --nodes 1 --secure")).status).toBe(0);
    const port = Number((await demo.status()).nodes[0].service.split(":").at(-1));
    const { stderr } = await proa(["get", "a", "-e", `127.0.0.1:${port - 1000}`, "--timeout", "2s"]);
    expect(stderr).toContain(`127.0.0.1:${port - 1000} seems to be the peer port of a node`);
    expect(stderr).toEndWith(`hint: use the client port: --endpoints 127.0.0.1:${port}\n`);
  }));

test("the hint for a refused port 443 names the default client port", async () => {
  const error = new ProaError("NO_LEADER", "no leader is reachable", {
    attempts: [{ endpoint: "host-a:443", cause: "connection_refused", message: "connection refused" }],
  });
  const context = { globals: {}, env: {}, authentication: {} } as Context;
  const { hint } = await explain(error, {
    declared: { options: {} },
    args: {},
    options: {},
    context,
    isClient: true,
    hasTypedEndpoints: true,
  });
  expect(hint).toContain("--endpoints https://host-a:5001");
  expect(hint).toContain("proa context import");
});

test("a running demo is discovered through its state file", async () => {
  await inTempDirectory((home) => {
    const env = { XDG_STATE_HOME: home };
    const path = demoEndpointsFile(env) ?? "";
    expect(demoServices(env)).toBe(null);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, "127.0.0.1:6001\n127.0.0.1:6002\n");
    expect(demoServices(env)?.endpoints).toEqual(["127.0.0.1:6001", "127.0.0.1:6002"]);
    for (const broken of ["", "\n", "127.0.0.1:6001\n127.0.0.1\n", "garbage"]) {
      writeFileSync(path, broken);
      expect(demoServices(env)).toBe(null);
    }
  });
  expect(demoServices({})).toBe(null);
});
