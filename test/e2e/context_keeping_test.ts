/** Commands of the executable, and programs on the three runtimes, keep their contexts in files up to date. */
import { expect, test } from "bun:test";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { connect, createServer } from "node:tls";
import { connectionText } from "../../src/client/connection_file.ts";
import { issueCertificate, newAuthority } from "../../src/net/tls/issue.ts";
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
    expect(await client.ok("proa context ls")).not.toContain(b.service);
    await client.ok("proa get k");
    // A command was killed while it asked the cluster.
    const state = JSON.parse(textOf(client, `${directory}/.state.json`));
    const attempt = { from: 0, until: Date.now() + 3_600_000, failures: 0, pid: Number(await client.ok("echo $$")) };
    writeFileSync(
      join(client.home, directory, ".state.json"),
      JSON.stringify({ ...state, digest: undefined, attempt }),
    );
    await client.ok("proa lock job -- true");
    expect(textOf(client, `${directory}/.state.json`)).not.toContain("attempt");
    expect(await client.ok("proa context ls")).toContain(b.service);
    await b.kill();
    await a.admin.removeMember(2);
    await client.ok("proa get k");
    expect(await client.ok("proa context ls")).not.toContain(b.service);
    await client.ok("proa context import ada.json --replace");
    expect(await client.ok(`proa get k -e ${a.service},${b.service}`)).toBe("v");
    expect(existsSync(join(a.home, ".config/proa/contexts"))).toBe(false);
  }),
);

test(
  "a rotation keeps the CA of a proxy, shared files and a repeated import, and replaced files of the user's count",
  withEmbeddedHosts(async (a) => {
    await init(a);
    await a.ok("echo 'root password' | proa user passwd root");
    const [imported, added] = [await newClient(a, "imported"), await newClient(a, "added")];
    const firstCa = textOf(added, "own/ca.crt");
    const { cert: proxyCa } = await newAuthority(new X509Certificate(firstCa).subject.replace("CN=", ""));
    appendFileSync(join(added.home, "own/ca.crt"), proxyCa);
    await added.ok(`proa context add prod -e https://${a.service} --cert own/ada.crt`);
    const endpoints = [`https://${a.service}`];
    const withPassword = { name: "signed", endpoints, ca: firstCa, user: "root", password: "root password" };
    writeFileSync(join(imported.home, "root.json"), connectionText(withPassword));
    await imported.ok("proa context import root.json && proa context import ada.json");
    await imported.ok(`proa context add other -e https://${a.service} --cert ${directory}/client.crt`);

    // The command renews its own certificate before it names the holders of the old CA.
    expect(await imported.ok("proa cert rotate --overlap 1h --yes 2>&1")).not.toContain(" of ada on ");
    await imported.ok("proa context import ada.json --replace && proa get k --context signed");
    expect(textOf(imported, `${directory}/client.crt`)).not.toBe(textOf(imported, "own/ada.crt"));
    expect(filesOf(imported)).not.toContain("contexts/prod+2");
    await added.ok("proa get k");
    expect((await a.admin.ca()).held_by).toEqual([]);
    await a.rotate();
    await imported.ok("proa context import root.json --replace && proa get k --context signed");

    await added.ok("proa get k");
    const trusted = splitPem(textOf(added, `${directory}/ca.crt`)).map((block) => block.trim());
    expect([firstCa, proxyCa].map((ca) => trusted.includes(ca.trim()))).toEqual([false, true]);
    const next = await newClient(a, "next");
    await added.ok(`cp ${next.home}/own/* own && proa get k && proa get k`);
  }),
);

test(
  "a rotation waits for a machine that has only imported the file",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const [active, standby] = [await newClient(a, "active"), new Host(join(a.home, "../standby"))];
    for (const host of [active, standby]) await host.ok(`proa context import ${active.home}/ada.json`);
    await beginRotation(a);
    await active.ok("proa get k");
    expect((await a.admin.ca()).held_by).toMatchObject([{ shared: true }]);
  }),
);

test(
  "an export copies a user's certificate from the node's directory, and issues none through a proxy that ends TLS",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const client = await newClient(a, "client");
    const pki = (await a.ok("dirname $(find $PWD -name member.json)")).trim();
    await client.ok(`cp own/ada.* ${pki} && proa context add prod -e https://${a.service} --cert ${pki}/ada.crt`);
    expect(await client.ok("proa context export copy.json")).toContain("certificate of ada");

    await a.ok("echo 'root password' | proa user passwd root");
    const company = await newAuthority("company");
    const validity = { from: new Date(Date.now() - 60_000), until: new Date(Date.now() + 3_600_000) };
    const subject = { commonName: "proxy", hosts: ["127.0.0.1"] };
    const [host, port] = a.service.split(":");
    const proxy = createServer(await issueCertificate(company, { kind: "node", subject, validity }), (socket) =>
      pipeline(
        socket,
        connect({ host, port: Number(port), ca: textOf(client, "own/ca.crt") }),
        socket,
        () => undefined,
      ),
    );
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    try {
      writeFileSync(join(client.home, "company.crt"), company.cert);
      const flags = `-e https://127.0.0.1:${(proxy.address() as AddressInfo).port} --ca company.crt --user root`;
      await client.ok(`PROA_PASSWORD='root password' proa context add proxied ${flags} --use && proa get k`);
      expect(await client.ok("proa context export root.json --for root")).toContain("user root without password");
      expect(textOf(client, "root.json")).toContain(company.cert.split("\n")[1] ?? "");
      await client.fails("proa context export other.json --for ada", 2, "a proxy ends TLS");
    } finally {
      proxy.close();
    }
  }),
);

test(
  "a command warns when a certificate that is not renewed is close to its expiry",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const client = await newClient(a, "client", { renewable: false, lifetime_ms: 3_600_000 });
    await client.ok("proa context import ada.json");
    expect((await client.run("proa get k")).stderr).toBe("");
    const state = JSON.parse(textOf(client, `${directory}/.state.json`));
    expect(state.expiry.expires_at - state.expiry.warn_at).toBe(900_000);
    writeFileSync(
      join(client.home, directory, ".state.json"),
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
    const restricted = "node --no-warnings --permission --allow-net '--allow-fs-read=*' '--allow-fs-write=*'";
    const lines = { bun: process.execPath, node: "node", restricted, deno: `${deno} --allow-write`, sandbox: deno };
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
      expect(isRenewed, line).toBe(mayWrite);
      expect(new X509Certificate(textOf(host, `${directory}/client.crt`)).verify(ca.publicKey), line).toBe(true);
    }
    expect((await a.admin.ca()).held_by).toHaveLength(1);
  }),
);

test(
  "a program that may not write uses the certificate that a command on its machine has renewed",
  withEmbeddedHosts(async (a) => {
    await init(a);
    const client = await newClient(a, "client");
    await client.ok(`proa context add prod -e https://${a.service} --cert own/ada.crt`);
    const [script, bundle] = [join(a.home, "script.ts"), join(a.home, "script.mjs")];
    writeFileSync(
      script,
      `import { connectFromEnv } from ${JSON.stringify(join(root, "src/connect.ts"))};
      const client = connectFromEnv({ timeoutMs: 30_000 });
      await client.put("started", "");
      for await (const _ of process.stdin);
      console.log((await client.get("k"))?.text);
      client.close();`,
    );
    expect((await run(process.execPath, ["build", script, "--target=node", "--outfile", bundle])).status).toBe(0);
    const deno = `${join(root, "node_modules/.bin/deno")} run --allow-net --allow-read --allow-env`;
    const finished = client.run(`mkfifo gate && cat gate | ${deno} ${bundle}`);
    try {
      await until("the program has connected", async () => (await a.run("proa get started")).status === 0);
      await beginRotation(a);
      await client.ok("proa get k");
      await oldCaEnds(a);
      await until("the node has dropped the old CA", async () => {
        return (await client.run(`proa get k -e https://${a.service} --cert own/ada.crt`)).status !== 0;
      });
    } finally {
      await client.ok(": >gate");
    }
    expect(await finished).toEqual({ status: 0, stdout: "v\n", stderr: "" });
  }),
);
