/** How commands write the user's files: concurrently, over the files of a service, to pipes, and on a full disk. */
import { expect, test } from "bun:test";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { chmodSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readContexts } from "../../src/client/contexts.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { commandsWith } from "./in_process.ts";
import { proa, proaCommand } from "./proa.ts";

const sample = fileURLToPath(new URL("../released/connection_1.json", import.meta.url));
const notRoot = missing(["setpriv", "setfacl"], { root: true });

/** The output of a script that runs in the home directory `HOME`, in which `p` is proa with `-q`. */
async function shell(HOME: string, script: string, env: Record<string, string> = {}): Promise<string> {
  const text = `exec 2>&1; p() { $AS ${proaCommand.join(" ")} -q "$@"; }\n${script}`;
  return (await run("/bin/sh", ["-c", text], { cwd: HOME, env: { HOME, ...env } })).stdout;
}

/** Returns a function that runs commands with `-q` in this process, in order, and gives the first line of each that prints. */
function commandsIn(HOME: string, env: Record<string, string> = {}): (...lines: string[]) => Promise<string[]> {
  const command = commandsWith({ cwd: HOME, env: { HOME, ...env } });
  return async (...lines) => {
    const outputs = await Array.fromAsync(lines, (line) => command(`proa ${line} -q`));
    return outputs.map((text) => text.split("\n")[0]).filter(Boolean);
  };
}

function withHomeAndNode(use: (HOME: string, endpoint: string) => Promise<void>): Promise<void> {
  return inTempDirectory((HOME) => withSingleNode(({ endpoint }) => use(HOME, endpoint)));
}

test("concurrent changes of contexts all take effect, and only one takes a name", () =>
  inTempDirectory(async (HOME) => {
    const names = ["a", "b", "c", "d", "e", "same", "same", "same"];
    const commands = names.map((name, at) =>
      at % 2 === 0 ? ["add", name, "-e", "127.0.0.1:1"] : ["import", sample, "--name", name],
    );
    const results = await Promise.all(commands.map((args) => proa(["context", ...args], { env: { HOME } })));
    expect(results.map(({ status }) => status).sort()).toEqual([0, 0, 0, 0, 0, 0, 6, 6]);
    expect([...readContexts({ HOME }).contexts.keys()].sort()).toEqual([...new Set(names)]);
    expect(readdirSync(join(HOME, ".config/proa")).sort()).toEqual(["contexts", "contexts.json"]);
  }));

test("an import leaves the files of another context alone, and a failed import changes nothing", () =>
  inTempDirectory(async (HOME) => {
    const script = `cd .config/proa/contexts
      p context add other -e https://127.0.0.1:1 --cert a/client.crt --key a/client.key
      ls -i a >~/before; p context import ${sample} --name a --replace; ls -i a | cmp - ~/before; ls
      p context rm a --yes; ls; p context import ${sample} --name a; ls -i a | cmp - ~/before
      mkdir -p b/client.crt; p context import ${sample} --name b 2>/dev/null; ls -A b`;
    expect(await shell(HOME, `p context import ${sample} --name a; ${script}`)).toBe("a\na+2\na\nclient.crt\n");
    expect(readContexts({ HOME }).current).toBe("a");
  }));

test("concurrent commands create one CA, and certificates that match their keys", () =>
  inTempDirectory(async (directory) => {
    const thrice = async (...args: string[]): Promise<unknown> =>
      (await Promise.all([1, 2, 3].map(() => proa(["cert", ...args, "--dir", directory]))))
        .map(({ status }) => status)
        .sort();
    expect(await thrice("ca")).toEqual([0, 9, 9]);
    expect(await thrice("client", "ada")).toEqual([0, 0, 0]);
    const read = (name: string): Buffer => readFileSync(join(directory, name));
    for (const name of ["ca", "ada"])
      expect(new X509Certificate(read(`${name}.crt`)).checkPrivateKey(createPrivateKey(read(`${name}.key`)))).toBe(
        true,
      );
    expect(readdirSync(directory).sort()).toEqual(["ada.crt", "ada.key", "ca.crt", "ca.key"]);
  }));

test("the host of a certificate has no port, even if it consists of hexadecimal digits", () =>
  inTempDirectory(async (HOME) => {
    const p = commandsIn(HOME);
    expect(await p("cert ca --dir .", "cert node db1 ::1 [fd00::1] ::ffff:10.0.0.1 --dir .")).toEqual([]);
    for (const host of ["db1:4001", "node1:4001", "1:2:3", ":"])
      expect(await p(`cert node ${host} --name other --dir .`)).toEqual([expect.stringContaining("not a host name")]);
  }));

test("certificates are written all or none, and never over the files of their CA", () =>
  inTempDirectory(async (HOME) => {
    const p = commandsIn(HOME);
    await shell(HOME, "mkdir node-2.crt");
    expect(await p("cert ca --dir .", "cert node --dir . --servers '1,a:1;2,b:1'")).toEqual([
      "proa: error: Cannot write node-2.crt: the path is not a regular file",
    ]);
    await shell(HOME, "mv ca.crt root.crt; mv ca.key root.key");
    expect(await p("cert client root --dir . --ca root.crt --ca-key root.key")).toEqual([
      "proa: error: Cannot write root.key: it is a file of the CA",
    ]);
    expect(readdirSync(HOME).sort()).toEqual(["node-2.crt", "root.crt", "root.key"]);
  }));

test("exports go to descriptors and pipes without replacing them, and a failed export leaves nothing", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const script = `p put a/x 1; echo first >log.jsonl; p kv export /dev/stdout --prefix a/ --format env >>log.jsonl; cat log.jsonl
        mkfifo pipe; cat pipe & p kv export pipe --prefix a/ --format env; wait
        p context export /dev/stderr 2>saved; ls -l saved | cut -c 1-10; grep -c proa-connection saved
        head -c 9000 /dev/zero | p put a/y -; mkdir empty
        (trap '' XFSZ; ulimit -f 4; for to in new/ empty log.jsonl; do p kv export $to --prefix a/ 2>&1 | grep -o EFBIG; done)
        ls -A . empty; cat log.jsonl`;
    expect((await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).split(/\n+/).join(" ")).toBe(
      "first x=1 x=1 -rw------- 1 EFBIG EFBIG EFBIG .: empty log.jsonl pipe saved empty: first x=1 ",
    );
  }));

test("a watch never replaces the file behind a descriptor", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const script = `p put a 1; echo '{"revision":1}' >log; ln -s /dev/stdout link
        for to in --write --cursor; do p watch a --count 1 $to link 2>&1 >>log | head -1; done; cat log`;
    expect((await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).split("\n")).toEqual([
      expect.stringContaining("--write needs a file, but link is an open descriptor"),
      expect.stringContaining("--cursor needs a file, but link is an open descriptor"),
      ...['{"revision":1}', ""],
    ]);
  }));

test("a backup of all spaces overrides the space of a context or a variable, but not --space", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const p = commandsIn(HOME);
    await p(`context add team --endpoints ${endpoint} --space s`, "context use team", "space create s");
    expect(await p("backup save --all saved --space s")).toEqual([expect.stringContaining("mutually exclusive")]);
    expect(await p("backup save --all saved")).toEqual([]);
    expect(await commandsIn(HOME, { PROA_SPACE: "s" })("backup save --all saved")).toEqual([]);
    expect(readdirSync(join(HOME, "saved")).sort()).toEqual(["default.snapshot", "s.snapshot"]);
  }));

test("a backup states its total if most data is outside the space default", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const command = commandsWith({ cwd: HOME, env: { HOME, PROA_ENDPOINTS: endpoint } });
    await command("proa space create s");
    await command("proa put --space s k -", "x".repeat(5000));
    expect(await command("proa backup save file")).toMatch(
      /^the backup holds 2 spaces with 1 keys and \d{4} bytes in total\nsaved revision 1, 0 keys, \d{3} bytes to file\n/,
    );
  }));

test("a backup to a directory replaces no file if that of one space cannot be written", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    await commandsIn(HOME, { PROA_ENDPOINTS: endpoint })("space create s", "backup save --all saved");
    const script = `cksum saved/* >before
        p put a 1; head -c 90000 /dev/urandom | p put --space s big -
        (trap '' XFSZ; ulimit -f 40; p backup save --all saved 2>&1 | head -1); cksum saved/* | cmp - before`;
    expect(await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).toBe(
      "proa: error: Cannot write saved/s.snapshot: EFBIG\n",
    );
  }));

test.skipIf(notRoot !== null)(
  `every command keeps the owner, mode and ACL of a service's file${leftOut(notRoot)}`,
  () =>
    withHomeAndNode(async (HOME, endpoint) => {
      const files = "app.env saved.json backup cursor ada.key ada.crt proa.1 .config/proa/contexts.json";
      const p = commandsIn(HOME, { PROA_ENDPOINTS: endpoint });
      const write = async (context: string): Promise<void> => {
        await shell(HOME, `echo '{"revision":0}' >cursor`);
        const said = await p(
          ...[
            "kv export app.env",
            "context export saved.json --replace",
            "backup save backup",
            "cert client ada --dir .",
          ],
          ...["man --dir .", `context add ${context} -e ${endpoint}`],
        );
        expect(said.join()).not.toContain("error");
        expect(await shell(HOME, `p kv watch a --count 1 --cursor cursor -e ${endpoint} >/dev/null`)).toBe("");
      };
      await p("put a 1", "cert ca --dir .");
      await write("one");
      await shell(HOME, `chown 1234:4321 ${files}; chmod 640 ${files}`);
      await write("two");
      expect((await shell(HOME, `stat -c '%u:%g %a' ${files} | uniq -c`)).trim()).toBe("8 1234:4321 640");
      const acls = await shell(HOME, `setfacl -m g::-,u:4001:r ${files}; getfacl -n ${files}`);
      await write("three");
      expect([acls.match(/user:4001:r/g).length, await shell(HOME, `getfacl -n ${files}`)]).toEqual([8, acls]);
    }),
);

test.skipIf(notRoot !== null)(`a user does not lock a service out of its file${leftOut(notRoot)}`, () =>
  withHomeAndNode(async (HOME, endpoint) => {
    chmodSync(HOME, 0o777);
    const script = `touch theirs shared public; chown 1234:4321 *; chmod 600 theirs; chmod 660 shared; chmod 664 public
        as='setpriv --reuid 7 --regid 7 --inh-caps +dac_read_search --ambient-caps +dac_read_search'
        AS="$as --groups 4321"; p kv export theirs 2>&1 | head -1; p kv export shared
        AS="$as --clear-groups"; p kv export public; stat -c '%n %u:%g %a' *`;
    expect((await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).split("\n")).toEqual([
      "proa: error: Cannot write theirs: this user cannot keep its owner and group, 1234:4321",
      ...["public 7:7 644", "shared 7:4321 660", "theirs 1234:4321 600", ""],
    ]);
  }),
);

test.skipIf(notRoot !== null)(`the hint of a denied access names the missing permission${leftOut(notRoot)}`, () =>
  withHomeAndNode(async (HOME, endpoint) => {
    chmodSync(HOME, 0o755);
    const script = `mkdir -p unreadable/a unsearchable/a/b readonly; cp ${proaBinary()} proa; chmod -R a+rX .
        chmod 333 unreadable/a; chmod 666 unsearchable/a
        hint() { setpriv --reuid 7 --regid 7 --clear-groups ./proa "$@" 2>&1 | sed -n "s|$(pwd -P)/||; s/^hint: //p"; }
        for tree in unreadable unsearchable; do hint kv apply $tree --prefix app/; done
        hint kv export unsearchable/a/keys; hint kv export readonly/keys`;
    expect((await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).trim().split("\n")).toEqual([
      "give this user read permission, or use another path",
      "give this user search permission (x) on unsearchable/a, or use another path",
      "give this user search permission (x) on unsearchable/a, or use another path",
      "give this user write permission, or use another path",
    ]);
  }),
);

test.skipIf(notRoot !== null)(`a file whose group cannot be kept gains no reader${leftOut(notRoot)}`, () =>
  withHomeAndNode(async (HOME, endpoint) => {
    chmodSync(HOME, 0o777);
    const script = `touch denied listed; chown 7:4321 *; chmod 604 denied; chmod 600 listed; setfacl -m u:4001:r listed
        AS='setpriv --reuid 7 --regid 7 --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search'
        for file in *; do p kv export $file; echo $(getfacl -cn $file); done`;
    expect((await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).trim().split("\n")).toEqual([
      "proa: warning: denied may have lost readers: this user cannot keep its group, 4321",
      "user::rw- group::--- other::---",
      "user::rw- user:4001:r-- group::--- mask::r-- other::---",
    ]);
  }),
);

test.skipIf(notRoot !== null)(`a directory that the user may write but not read takes files${leftOut(notRoot)}`, () =>
  inTempDirectory(async (HOME) => {
    chmodSync(HOME, 0o755);
    const script = `p cert ca; chown -R 7 tls; mkdir -m 733 drop; cp ${proaBinary()} proa
      setpriv --reuid 7 --regid 7 --clear-groups ./proa -q cert client ada --dir drop --ca tls/ca.crt --ca-key tls/ca.key
      echo $?; ls drop`;
    expect(await shell(HOME, script)).toBe("0\nada.crt\nada.key\nca.crt\n");
  }),
);

test("two files of a set may not be the same file", () =>
  inTempDirectory(async (HOME) => {
    const p = commandsIn(HOME);
    await p("cert ca", "cert client a");
    await shell(HOME, "cat tls/a.key >>tls/a.crt; ln -sf a.crt tls/a.key; cp tls/a.crt before");
    expect(await p("cert client a")).toEqual(["proa: error: Cannot write tls/a.crt: tls/a.key is the same file"]);
    expect(await shell(HOME, "cmp before tls/a.crt; ls -A tls")).toBe("a.crt\na.key\nca.crt\nca.key\n");
  }));

test("no command replaces a file of a node, but other files may be stored in its directory", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const p = commandsIn(HOME, { PROA_ENDPOINTS: endpoint });
    await p("cert ca --dir n/pki", "cert node a --name node --dir n/pki");
    const files = "identity.json raft.db node.json pki/member.json snapshots/0-1-1.snapshot own.jsonl";
    await shell(HOME, `mkdir n/snapshots; ln -s n/raft.db link; cd n; touch ${files}`);
    const said = await p(
      ...["kv export n/node.json", "backup save link", "backup save n/snapshots/0-1-1.snapshot"],
      ...[
        "cert client node --dir n/pki",
        "cert ca --renew --dir n/pki",
        "kv export n/own.jsonl",
        "cert client a --dir n/pki",
      ],
    );
    const refused = ["n/node.json", "link", "n/snapshots/0-1-1.snapshot", "n/pki/node.crt", "n/pki/ca.crt"];
    expect(said).toEqual(refused.map((path) => `proa: error: Cannot write ${path}: it is a file of a node`));
  }));

test("a cursor that cannot be written is reported once", () =>
  withHomeAndNode(async (HOME, endpoint) => {
    const script = "p watch a --from 1 --cursor missing/cursor 2>&1 | grep -c 'Cannot write'";
    expect(await shell(HOME, script, { PROA_ENDPOINTS: endpoint })).toBe("1\n");
  }));
