/** Commands of the executable, and programs on the three runtimes, keep their contexts in files up to date. */
import { expect, test } from "bun:test";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connectionText } from "../../src/client/connection_file.ts";
import { splitPem } from "../../src/net/tls/pem.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { type EmbeddedHost, withEmbeddedHosts } from "./embedded_host.ts";
import { Host } from "./host.ts";

const root = join(import.meta.dirname, "../..");

/** A machine that runs the executable, with the files of a new certificate and a connection file `ada.json`. */
async function newClient(node: EmbeddedHost, name: string, request = {}): Promise<Host> {
  const host = new Host(join(node.home, "..", name));
  const { publicKey, privateKey: key } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const { certificate: cert, ca } = await node.admin.issueCertificate({
    user: "ada",
    public_key: publicKey,
    ...request,
  });
  const connection = connectionText({ name: "prod", endpoints: [`https://${node.service}`], ca, cert, key });
  mkdirSync(join(host.home, "own"));
  const files = { "ada.json": connection, "own/ca.crt": ca, "own/ada.crt": cert, "own/ada.key": key };
  for (const [file, text] of Object.entries(files)) writeFileSync(join(host.home, file), text, { mode: 0o600 });
  return host;
}

async function init(node: EmbeddedHost): Promise<void> {
  await node.init();
  await node.ok("proa user add ada --role root --no-password && proa put k v");
}

async function beginRotation(node: EmbeddedHost): Promise<void> {
  await node.admin.rotateCa({ replace: (await node.admin.ca()).fingerprint });
  await until(
    "the node has the new CA",
    async () => (await node.admin.ca().catch(() => null))?.waiting_for.length === 0,
  );
}

function oldCaEnds(node: EmbeddedHost): Promise<boolean> {
  return until("the old CA ends", async () => (await node.admin.ca().catch(() => null))?.previous === null);
}

const textOf = (host: Host, file: string): string => readFileSync(join(host.home, file), "utf8");
const filesOf = (host: Host): readonly string[] =>
  readdirSync(join(host.home, ".config/proa"), { recursive: true, encoding: "utf8" }).sort();
const directory = ".config/proa/contexts/prod";

test(
  "twenty commands renew once, leave the user's own files alone, and drop the CA that has ended",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const [imported, added] = [await newClient(a, "imported"), await newClient(a, "added")];
    await imported.ok("proa context import ada.json");
    await added.ok(`proa context add prod -e https://${a.service} --cert own/ada.crt`);
    const own = await added.ok("cat own/*");
    await beginRotation(a);

    const { stdout, stderr } = await imported.run("for i in $(seq 20); do proa get k --verbose & done; wait");
    expect(stdout).toBe("v".repeat(20));
    expect(stderr.match(/(renewed the certificate|cannot refresh).*/g)).toEqual([
      "renewed the certificate of the context",
    ]);
    await added.fails("proa get missing", 5, "missing");
    await oldCaEnds(a);

    for (const host of [imported, added]) {
      expect(await host.run("proa get k")).toEqual({ status: 0, stdout: "v", stderr: "" });
      expect(splitPem(textOf(host, `${directory}/ca.crt`))).toHaveLength(1);
      expect(statSync(join(host.home, directory, "client.crt")).mode & 0o777).toBe(0o600);
      expect((await host.run("proa get k --verbose")).stderr).not.toContain("the context");
      await host.ok("proa context rm prod --yes");
      expect(filesOf(host)).toEqual(["contexts", "contexts.json"]);
    }
    expect(await added.ok("cat own/*")).toBe(own);
  }),
);

test(
  "a context follows the members through its own endpoints only, and still applies to a list with a former member",
  withEmbeddedHosts(async (a, b) => {
    await init(a);
    const client = await newClient(a, "client");
    await client.ok("proa context import ada.json");
    await b.join(a, "--learner");
    await client.ok(`proa get k -e https://${b.service}`);
    await client.ok(`PROA_CONNECTION=$(cat ada.json) proa get k && proa get k --cert own/ada.crt`);
    expect(existsSync(join(client.home, directory, "state.json"))).toBe(false);
    await client.ok("proa get k");
    // A command was killed while it asked the cluster.
    const state = JSON.parse(textOf(client, `${directory}/state.json`));
    const attempt = { from: 0, until: Date.now() + 3_600_000, failures: 0, pid: Number(await client.ok("echo $$")) };
    writeFileSync(join(client.home, directory, "state.json"), JSON.stringify({ ...state, digest: undefined, attempt }));
    await client.ok("proa lock job -- true");
    expect(textOf(client, `${directory}/state.json`)).not.toContain("attempt");
    expect(await client.ok("proa context ls")).toContain(b.service);
    await b.kill();
    await a.admin.removeMember(2);
    await client.ok("proa get k");
    expect(await client.ok("proa context ls")).not.toContain(b.service);
    expect(await client.ok(`proa get k -e ${a.service},${b.service}`)).toBe("v");
    expect(existsSync(join(a.home, ".config/proa/contexts"))).toBe(false);
  }),
);

test(
  "a command warns when a certificate that is not renewed is close to its expiry",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const client = await newClient(a, "client", { renewable: false, lifetime_ms: 3_600_000 });
    await client.ok("proa context import ada.json");
    expect((await client.run("proa get k")).stderr).toBe("");
    const state = JSON.parse(textOf(client, `${directory}/state.json`));
    expect(state.expiry.expires_at - state.expiry.warn_at).toBe(900_000);
    writeFileSync(
      join(client.home, directory, "state.json"),
      JSON.stringify({ ...state, expiry: { ...state.expiry, warn_at: 0 } }),
    );
    const { status, stdout, stderr } = await client.run("proa get k");
    expect([status, stdout]).toEqual([0, "v"]);
    expect(stderr).toMatch(/^proa: warning: the certificate of the context prod expires at .*does not renew it\n$/);
  }),
);

test(
  "a script that closes its client after one call is renewed on each runtime, unless it may not write",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const script = join(a.home, "script.ts");
    writeFileSync(
      script,
      `import { connectFromEnv } from ${JSON.stringify(join(root, "src/connect.ts"))};
      const client = connectFromEnv({ timeoutMs: 30_000 });
      console.log((await client.get("k"))?.text);
      client.close();`,
    );
    const bundle = join(a.home, "script.mjs");
    expect((await run(process.execPath, ["build", script, "--target=node", "--outfile", bundle])).status).toBe(0);
    const deno = `${join(root, "node_modules/.bin/deno")} run --allow-net --allow-read --allow-env`;
    const lines = { bun: process.execPath, node: "node", deno: `${deno} --allow-write`, sandbox: deno };
    const clients: (readonly [string, Host])[] = [];
    for (const [name, line] of Object.entries(lines)) {
      const host = await newClient(a, name);
      await host.ok("proa context import ada.json");
      clients.push([line, host]);
    }
    await beginRotation(a);
    for (const [line, host] of clients) {
      expect(await host.run(`${line} ${bundle}`), line).toEqual({ status: 0, stdout: "v\n", stderr: "" });
      const [newest = ""] = splitPem(textOf(host, `${directory}/ca.crt`));
      const ca = new X509Certificate(newest);
      const isRenewed = textOf(host, `${directory}/client.crt`) !== textOf(host, "own/ada.crt");
      const mayWrite = line !== deno;
      expect([isRenewed, filesOf(host).includes("contexts/prod/state.json")], line).toEqual([mayWrite, mayWrite]);
      expect(new X509Certificate(textOf(host, `${directory}/client.crt`)).verify(ca.publicKey), line).toBe(true);
    }
    expect((await a.admin.ca()).held_by).toHaveLength(1);
  }),
);
