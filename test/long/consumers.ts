/** Programs that use the entry points as a service would, for bundlers and for Jest, and the servers that they need. */
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startNode } from "../../src/mod.ts";
import { readSigner, writeCa, writeCertificates } from "../../src/net/tls/ca_files.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { withS3Mock } from "../helpers/s3_mock.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

/** An async function body. It sees each entry point under its name in `imports`, `assert` and `given`. */
export interface Consumer {
  readonly imports: Readonly<Record<string, string>>;
  readonly body: string;
}

export const clientConsumer: Consumer = {
  imports: { proaClient: "proa/client" },
  body: `
  for (const options of [{ endpoints: [given.plain] }, { endpoints: [given.secure], tls: { cert: given.clientCert } }]) {
    const client = proaClient.connect({ ...options, timeoutMs: 30_000 });
    // The WebSocket library treats frames differently by their length.
    for (const value of ["1", "é".repeat(200), "x".repeat(200_000)]) {
      await client.put(given.data, value);
      assert.equal((await client.get(given.data)).text, value);
    }
    assert.equal((await client.admin.status()).role, "leader"); // over HTTP
    client.close();
  }
  const refused = proaClient.connect({ endpoints: ["127.0.0.1:" + given.ports[0]], timeoutMs: 200 });
  await assert.rejects(refused.admin.addRole({ name: "app" }), proaClient.NotAppliedError);
  refused.close();`,
};

export const simulationConsumer: Consumer = {
  imports: { raft: "proa/raft", testing: "proa/raft/testing" },
  body: `
  const machine = () => {
    let sum = 0;
    return { apply: (n) => (sum += n), query: () => sum, snapshot: () => sum, restore: (state) => (sum = state) };
  };
  const options = { machine, codec: raft.messagePack, command: (random) => random.integer(1, 9), seeds: 1, commands: 30 };
  assert.ok(testing.simulate(options).restores > 0);`,
};

/** Loads the parts that are imported lazily: TLS, the etcd API, the dashboard, tokens, bcrypt, encryption and the AWS SDK. */
export const serverConsumer: Consumer = {
  imports: { proa: "proa", proaClient: "proa/client", raft: "proa/raft", testing: "proa/raft/testing" },
  body: `
  assert.equal(proa.ProaError, proaClient.ProaError);
  assert.equal(proa.ProaError, raft.ProaError);
  const serverAt = (at) => "1,127.0.0.1:" + given.ports[at] + ",127.0.0.1:" + given.ports[at + 1];

  const options = { id: 1, servers: serverAt(0), data: given.data + "/node", etcdPort: given.ports[2] };
  const node = await proa.startNode(options);
  await assert.rejects(proa.startNode(options), { name: "ProaError", code: "DATA_LOCKED" });
  await assert.rejects(proa.startNode({ ...options, data: given.data + "/other" }), { code: "PORT_BUSY" });
  const client = proa.connect({ endpoints: [node.service], timeoutMs: 30_000 });
  await client.put("a", Buffer.from("1"));
  const range = { method: "POST", body: '{"key":"YQ=="}' };
  assert.match(await (await fetch("http://127.0.0.1:" + given.ports[2] + "/v3/kv/range", range)).text(), /"MQ=="/);
  assert.match(await (await fetch("http://" + node.service, { headers: { accept: "text/html" } })).text(), /<!doctype html>/i);
  await client.admin.changeSettings({ backup_recipients: given.recipient, backup_to: given.bucket });
  let backups;
  while ((backups = await client.admin.backupStatus()).state === "pending")
    await new Promise((resolve) => setTimeout(resolve, 100));
  assert.equal(backups.state, "ok", JSON.stringify(backups));
  await client.admin.addUser({ name: "root", password: "correct horse", roles: ["root"] });
  const hashedPassword = btoa("$2b$04$EBrTM/9lL8Os5Dx2NChMq.VNNHURlk.1mmkpUuePQDq..DSfsqv7.");
  const user = { method: "POST", body: JSON.stringify({ name: "ada", hashedPassword }) };
  assert.match(await (await fetch("http://127.0.0.1:" + given.ports[2] + "/v3/auth/user/add", user)).text(), /header/);
  await client.admin.setAuth(true);
  assert.ok((await client.admin.signIn({ user: "ada", password: "pässword" })).token);
  assert.ok((await client.admin.signIn({ user: "root", password: "correct horse" })).token);
  client.close();
  await node.stop();

  const machine = () => {
    let sum = 0;
    return { apply: (n) => (sum += n), query: () => sum, snapshot: () => ({ sum }), restore: (state) => (sum = state.sum) };
  };
  const tls = { cert: given.nodeCert };
  for (const sum of [2, 4]) {
    const replica = await raft.startReplica({ id: 1, servers: serverAt(3), data: given.data + "/app", tls, machine });
    assert.equal((await replica.propose(2, { timeoutMs: 30_000 })).result, sum);
    await replica.stop();
  }
  assert.equal(testing.simulate({ machine, command: (random) => random.integer(1, 9), seeds: 1, commands: 20 }).seeds, 1);`,
};

export type ModuleFormat = "esm" | "cjs";

/** The source of a module that defines the function `main`. */
export function sourceOf({ imports, body }: Consumer, format: ModuleFormat): string {
  const lines = Object.entries(imports).map(([name, entry]) =>
    format === "esm" ? `import * as ${name} from "${entry}";` : `const ${name} = require("${entry}");`,
  );
  return `${lines.join("\n")}
const assert = process.getBuiltinModule("node:assert/strict");
const given = JSON.parse(process.env.GIVEN);
async function main() {${body}
  assert.equal(globalThis.require, undefined);
}
`;
}

/** Runs Node.js with the environment that a consumer expects. */
export type RunConsumer = (args: readonly string[], cwd?: string) => ReturnType<typeof run>;

/** The public key of test/released/level_5/identity.txt. */
const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";

/** Runs `use` while a plain node, a node with TLS and an S3 mock are serving. */
export function withConsumerServers(use: (runConsumer: RunConsumer) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    await writeCa({ directory, name: "test", days: 1, isRenewal: false });
    const signer = readSigner(directory, { ca: null, key: null });
    const issue = async (kind: "node" | "client"): Promise<string> => {
      const subject = { commonName: kind, hosts: kind === "node" ? ["127.0.0.1"] : [] };
      return (await writeCertificates(signer, directory, [{ kind, file: kind, subject, days: 1 }]))[0].cert;
    };
    const [nodeCert, clientCert] = [await issue("node"), await issue("client")];
    const optionsOf = async (name: string) => {
      const [replicate, service] = await freePorts(2);
      return { id: 1, servers: `1,127.0.0.1:${replicate},127.0.0.1:${service}`, data: join(directory, name) };
    };
    await using plain = await startNode(await optionsOf("plain"));
    await using secure = await startNode({ ...(await optionsOf("secure")), tls: { cert: nodeCert } });
    // The SDK loads its reader for this file only when it sends the first request.
    const credentials = join(directory, "credentials");
    writeFileSync(credentials, "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n");
    await withS3Mock(({ endpoint }) =>
      use(async (args, cwd = directory) => {
        const data = mkdtempSync(join(directory, "data-"));
        const given = {
          ...{ plain: plain.service, secure: secure.service, nodeCert, clientCert, recipient, data },
          ports: await freePorts(5),
          bucket: `s3://backups${data}?endpoint=${endpoint}`,
        };
        const env = { AWS_SHARED_CREDENTIALS_FILE: credentials, TMPDIR: data, GIVEN: JSON.stringify(given) };
        return run("node", args, { cwd, env });
      }),
    );
  });
}
