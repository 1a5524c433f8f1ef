/** etcd's clients for Python and Go use a node without TLS. Needs Debian's packages python3-etcd3 and golang-etcd-server-dev. */
import { expect, test } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withDemo } from "../e2e/local_demo.ts";
import { freePort } from "../helpers/free_port.ts";
import { type Finished, run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const goPath = "/usr/share/gocode";

const pythonCode = `import etcd3

client = etcd3.client(host="127.0.0.1", port=2379)
client.put("greeting", "hello")
value, metadata = client.get("greeting")
print(value.decode())
`;

const goCode = `func greet(ctx context.Context) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"127.0.0.1:2379"}})
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Put(ctx, "greeting", "hello"); err != nil {
		return err
	}
	found, err := client.Get(ctx, "greeting")
	if err == nil && found.Count > 0 {
		fmt.Println(string(found.Kvs[0].Value))
	}
	return err
}
`;

const clients = [
  {
    language: "python",
    program: "/usr/bin/python3",
    library: "/usr/lib/python3/dist-packages/etcd3",
    code: pythonCode,
    start: runPython,
  },
  { language: "go", program: "go", library: `${goPath}/src/go.etcd.io/etcd`, code: goCode, start: runGo },
];

for (const { language, program, library, code, start } of clients) {
  const reason = missing([program]) ?? (existsSync(library) ? null : `not installed: ${library}`);
  test.skipIf(reason !== null)(`the ${language} client writes and reads a key${leftOut(reason)}`, () =>
    withDemo(async (demo) => {
      const port = await freePort();
      expect((await demo.proa(`demo up --nodes 1 --etcd-port ${port}`)).status).toBe(0);
      const { stdout, stderr, status } = await start(code.replace("2379", String(port)), demo.home);
      expect({ stdout, status }, stderr).toEqual({ stdout: "hello\n", status: 0 });
      expect((await demo.proa("kv get greeting")).stdout.trim()).toBe("hello");
    }),
  );
}

function runPython(code: string): Promise<Finished> {
  return run("/usr/bin/python3", ["-c", code]);
}

/** `code` is one function. Debian 12 has the client of etcd 3.4, under its former import path. */
function runGo(code: string, directory: string): Promise<Finished> {
  const client = ["go.etcd.io/etcd/client/v3", "go.etcd.io/etcd/clientv3"].find((path) =>
    existsSync(`${goPath}/src/${path}`),
  );
  const main = "func main() { if err := greet(context.Background()); err != nil { panic(err) } }";
  const file = join(directory, "main.go");
  writeFileSync(file, `package main\nimport ("context"; "fmt"; clientv3 "${client}")\n${code}${main}\n`);
  const env = { GO111MODULE: "off", GOPATH: goPath, GOCACHE: join(directory, "go-cache"), CGO_ENABLED: "0" };
  return run("go", ["run", file], { env });
}
