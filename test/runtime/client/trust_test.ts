/** Which CAs a client and a service port trust. Each runtime verifies certificates with a different library. */
import { expect, test } from "bun:test";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import type { TlsFiles } from "../../../src/client/calls.ts";
import { connectionText } from "../../../src/client/connection_file.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { connect, connectFromEnv } from "../../../src/mod.ts";
import { ClientFiles } from "../../../src/net/tls/client_files.ts";
import { certificateOf } from "../../../src/net/tls/explain.ts";
import type { NodeTlsSettings } from "../../../src/net/tls/node_tls.ts";
import { secureNode } from "../../../src/server/secure_node.ts";
import { freePort } from "../../helpers/free_port.ts";
import { run } from "../../helpers/run.ts";
import { runFile } from "../../helpers/runtime.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { leftOut } from "../../helpers/tools.ts";
import { asAuthority, forLoopback, issue, type Issued, lacksOpenssl, withChain } from "../../net/tls/openssl.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { Client } from "../../../src/client/client.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";

/** A root with two intermediate CAs. `own` is signed by `mid`, and `stranger` by the other CA. */
type Company = Readonly<Record<"root" | "mid" | "own" | "stranger", Issued>> & { readonly directory: string };

function companyTest(title: string, body: (company: Company) => Promise<void>, skipped = lacksOpenssl): void {
  const runTest = (): Promise<void> =>
    inTempDirectory((directory) => {
      const root = issue(directory, "root", null, asAuthority);
      const mid = issue(directory, "mid", root, asAuthority);
      const other = issue(directory, "other", root, asAuthority);
      const own = withChain(issue(directory, "own", mid, forLoopback), mid, root);
      const stranger = withChain(issue(directory, "stranger", other, forLoopback), other, root);
      return body({ directory, root, mid, own, stranger });
    });
  test.skipIf(skipped !== null)(title + leftOut(skipped), runTest, 60_000);
}

async function withNode(
  files: Issued & Pick<NodeTlsSettings, "ca">,
  clientCertificates: NodeTlsSettings["clientCertificates"],
  body: (endpoint: string) => Promise<void>,
): Promise<void> {
  const { service } = secureNode({ ...files, mode: "required", clientCertificates }, silentLogger, {
    hasPeers: () => false,
  });
  await withSingleNode({ tls: service, allowedHosts: ["kv.test"] }, ({ endpoint }) => body(endpoint));
}

/** The outcome of one HTTP request: its status, or the reason for which the client rejected the server. */
async function statusAt(endpoint: string, { ca, cert, key }: TlsFiles = {}): Promise<number | string> {
  const security = new ClientFiles({ ca: ca ?? null, cert: cert ?? null, key: key ?? null });
  const limits = { headersTimeoutMs: 20_000, totalTimeoutMs: 20_000 };
  const result = await exchange(endpoint, { method: "GET", path: "/api/status" }, limits, { security });
  return result.kind === "answered" ? result.response.status : (result.rejection?.message ?? result.reason);
}

/** The outcome of a put over `/rpc`. */
async function putAt(endpoint: string, tls?: TlsFiles): Promise<string> {
  const client = connect({ endpoints: [`https://${endpoint}`], timeoutMs: 20_000, ...(tls !== undefined && { tls }) });
  const outcome = await client.put("a", "1").then(() => "ok", String);
  client.close();
  return outcome;
}

async function withVariables(variables: Readonly<Record<string, string>>, body: () => Promise<void>): Promise<void> {
  const before = Object.keys(variables).map((name) => [name, process.env[name]] as const);
  Object.assign(process.env, variables);
  try {
    await body();
  } finally {
    for (const [name, value] of before) {
      if (value === undefined) Reflect.deleteProperty(process.env, name);
      else process.env[name] = value;
    }
  }
}

companyTest("a node and its client trust an intermediate CA without its root", ({ mid, own, stranger }) =>
  withNode({ ...own, ca: mid.cert }, "required", async (endpoint) => {
    expect(await statusAt(endpoint, { ...own, ca: mid.cert })).toBe(200);
    expect(await putAt(endpoint, { ...own, ca: mid.cert })).toBe("ok");
    expect((await certificateOf(endpoint, mid.cert, 20_000)).problem).toBe(null);
    expect(await statusAt(endpoint, { ...stranger, ca: mid.cert })).toBe(401);
  }),
);

companyTest("a client rejects a server from another CA of the same root", ({ root, mid, stranger }) =>
  withNode({ ...stranger, ca: root.cert }, "optional", async (endpoint) => {
    expect(await statusAt(endpoint, { ca: mid.cert })).toContain("was signed by other");
    expect(await putAt(endpoint, { ca: mid.cert })).toContain("was signed by other");
    expect((await certificateOf(endpoint, mid.cert, 20_000)).problem).toContain("was signed by other");
  }),
);

companyTest("a CA file with the root trusts all CAs of that root", ({ directory, root, mid, own, stranger }) => {
  const ca = join(directory, "both.crt");
  writeFileSync(ca, [mid, root].map(({ cert }) => readFileSync(cert, "utf8")).join(""));
  return withNode({ ...own, ca }, "required", async (endpoint) => {
    expect(await statusAt(endpoint, { ...stranger, ca })).toBe(200);
  });
});

companyTest(
  "a client without a CA uses the system trust store",
  ({ directory, root, own, stranger }) =>
    withNode({ ...own, ca: null }, "optional", async (endpoint) => {
      expect(await putAt(endpoint)).toContain("which this machine does not trust");
      await withVariables({ SSL_CERT_FILE: root.cert }, async () => {
        expect([await statusAt(endpoint), await putAt(endpoint)]).toEqual([200, "ok"]);
        expect(await putAt(endpoint, { ca: issue(directory, "unrelated", null, asAuthority).cert })).toContain(
          "signed by",
        );
      });
      const store = join(directory, "store");
      mkdirSync(join(store, "folder"), { recursive: true });
      writeFileSync(join(store, "a.pem"), "-----BEGIN CERTIFICATE-----\nMAMCAQE=\n-----END CERTIFICATE-----\n");
      copyFileSync(root.cert, join(store, "b.pem"));
      await withVariables(
        { SSL_CERT_FILE: "/nowhere", SSL_CERT_DIR: `/nowhere::${store}`, NODE_EXTRA_CA_CERTS: "" },
        async () => {
          expect(await putAt(endpoint, stranger)).toBe("ok");
        },
      );
    }),
  "Deno" in globalThis ? "Deno reads the system trust store itself" : lacksOpenssl,
);

companyTest("a node does not use the system trust store for its clients", ({ root, mid, own, stranger }) =>
  withVariables({ SSL_CERT_FILE: root.cert }, () =>
    withNode({ ...own, ca: mid.cert }, "required", async (endpoint) => {
      expect(await statusAt(endpoint, { ...stranger, ca: root.cert })).toBe(401);
    }),
  ),
);

if ("Deno" in globalThis)
  companyTest(
    "Deno's own trust settings apply without a CA file, and a CA file replaces them",
    ({ directory, root, mid, stranger }) =>
      withNode({ ...stranger, ca: root.cert }, "optional", async (endpoint) => {
        const put = async (tls: TlsFiles, flags: readonly string[], variables = {}): Promise<string> => {
          const program = `import { connect } from ${JSON.stringify(new URL("../../../src/connect.ts", import.meta.url))};
          const client = connect(${JSON.stringify({ endpoints: [`https://${endpoint}`], tls, timeoutMs: 20_000 })});
          console.log(await client.put("a", "1").then(() => "ok", (error) => error.code));
          client.close();`;
          writeFileSync(join(directory, "program.ts"), program);
          const [deno, ...args] = runFile;
          const config = ["--config", new URL("../../../deno.json", import.meta.url).pathname];
          const env = variables;
          return (
            await run(deno, [...args, ...config, ...flags, join(directory, "program.ts")], { env })
          ).stdout.trim();
        };
        expect(await put({}, ["--cert", root.cert])).toBe("ok");
        const proxy = { HTTPS_PROXY: `http://127.0.0.1:${await freePort()}`, NODE_USE_ENV_PROXY: "1" };
        expect(await put({}, ["--cert", root.cert], proxy)).toBe("ok");
        expect(await put({}, [], { DENO_TLS_CA_STORE: "system", SSL_CERT_FILE: root.cert })).toBe("ok");
        expect(await put({ ca: mid.cert }, ["--cert", root.cert])).toBe("TLS_FAILED");
      }),
  );

companyTest("a connection to one address of a name verifies the name", async ({ directory, root }) => {
  const platform = { ...systemPlatform, lookup: async () => ["127.0.0.1", "::ffff:127.0.0.1"] };
  const files = issue(directory, "named", root, ["subjectAltName=DNS:kv.test,IP:127.0.0.1"]);
  await withNode({ ...files, ca: root.cert }, "optional", async (endpoint) => {
    const outcomesAt = async (host: string): Promise<string[]> => {
      const endpoints = [endpoint.replace("127.0.0.1", host)];
      const client = new Client({ endpoints, tls: { ca: root.cert }, timeoutMs: 20_000 }, platform);
      const calls = [client.put("a", "1"), client.admin.status()];
      return Promise.all(calls.map((call) => call.then(() => "ok", String))).finally(() => client.close());
    };
    expect(await outcomesAt("kv.test")).toEqual(["ok", "ok"]);
    for (const outcome of await outcomesAt("other.test")) expect(outcome).toContain("Cannot trust other.test:");
  });
});

companyTest("connectFromEnv takes the certificates of PROA_CONNECTION, unless an option replaces them", (company) =>
  withNode({ ...company.own, ca: company.root.cert }, "required", async (endpoint) => {
    const [ca, cert, key] = [company.mid.cert, company.own.cert, company.own.key].map((path) =>
      readFileSync(path, "utf8"),
    );
    const env = { PROA_CONNECTION: connectionText({ name: "ci", endpoints: [`https://${endpoint}`], ca, cert, key }) };
    using client = connectFromEnv({ env, timeoutMs: 20_000 });
    await client.put("a", "1");
    expect((await client.admin.status()).node_id).toBe(1);
    const foreign = issue(company.directory, "foreign", null, asAuthority).cert;
    using other = connectFromEnv({ env, timeoutMs: 20_000, tls: { ca: foreign } });
    expect(await other.get("a").then(() => "ok", String)).toContain(foreign);
  }),
);

companyTest("a call over /rpc names a corrupt key", ({ root, own }) =>
  withNode({ ...own, ca: root.cert }, "required", async (endpoint) => {
    writeFileSync(`${own.key}.corrupt`, readFileSync(own.key, "utf8").replace("\nM", "\nA"));
    const outcome = await putAt(endpoint, { ca: root.cert, cert: own.cert, key: `${own.key}.corrupt` });
    expect(outcome).toContain(`Cannot use the key in ${own.key}.corrupt: it is corrupt`);
  }),
);
