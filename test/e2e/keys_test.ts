/** Everyday commands on a single node: synchronize, undo, edit, list, run and shell. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { Client } from "../../src/mod.ts";
import { writeCa } from "../../src/net/tls/ca_files.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { PATH, proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { firstOutput } from "../helpers/first_output.ts";

const binary = proaBinary();
const noTerminal = missing(["script"]);

interface Scene {
  readonly client: Client;
  readonly env: NodeJS.ProcessEnv;
  /** Runs a command in this process. */
  readonly proa: ReturnType<typeof commandsWith>;
  /** Runs a shell line with the executable. Returns stdout and stderr, followed by the exit status unless it is 0. */
  readonly sh: (line: string) => Promise<string>;
}

function onNode(body: (scene: Scene) => Promise<void>, options: { readonly level?: 0 } = {}): Promise<void> {
  return withSingleNode(options, ({ client, endpoint }) =>
    inTempDirectory(async (cwd) => {
      const env = { PATH, HOME: cwd, TMPDIR: cwd, PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "60s", TERM: "dumb" };
      const sh = async (line: string): Promise<string> => {
        const { status, stdout } = await run("sh", ["-c", `exec 2>&1; ${line}`], { cwd, env });
        return status === 0 ? stdout : `${stdout}exit ${String(status)}`;
      };
      await body({ client, env, proa: commandsWith({ cwd, env }), sh });
    }),
  );
}

test("--delete synchronizes a prefix with an export in each format, and invalid input deletes nothing", () =>
  onNode(async ({ client, proa }) => {
    await proa("proa kv import --prefix app/", "A: 1\nB: two words\n");
    for (const path of ["a.jsonl", "a.json", "a.yaml", "a.env", "a/"]) {
      await client.txn({
        then: [{ put: "copy/A", value: "0" }, { put: "copy/extra", value: "" }, { delete: "copy/B" }],
      });
      expect(await proa(`proa kv export ${path} --prefix app/ -q`)).toBe("");
      expect(await proa(`proa kv import ${path} --prefix copy/ --delete -q`)).toBe("");
      expect(await proa("proa ls copy/ --values")).toBe("copy/A\t1\ncopy/B\ttwo words\n");
    }
    const revision = await client.revision();
    expect(await proa("proa kv import a.env --prefix app/ --delete")).toContain(
      "imported 0 keys, skipped 2, deleted 0",
    );
    expect(await proa("proa kv import --prefix app/ --delete --dry-run", "A=1\n")).toContain("- app/B\n");
    for (const input of ["", "A=2\nbroken", '{"a":{"b":1}'])
      expect(await proa("proa kv import --prefix app/ --delete", input)).toEndWith("exit 2");
    for (const line of ["kv import a.env --delete", "kv import a.env --prefix --delete", "kv txn", "del --end ''"])
      expect(await proa(`proa ${line}`, "then del-prefix\n")).toEndWith("exit 2");
    expect(await client.revision()).toBe(revision);
  }));

test("a missing slash or --prefix is reported and changes nothing", () =>
  onNode(async ({ client, proa }) => {
    await client.put("apple", "1");
    const { revision } = await client.put("app/a", "1");
    expect(await proa("proa kv import --prefix app --delete", "a=1\n")).toMatch(/use --prefix app\/.*\nexit 2$/);
    expect(await proa("proa kv revert app/ --rev 1")).toMatch(
      /hint: add --prefix: proa .*kv revert --prefix app\/ --rev 1 --space default --cluster-id \S+\nexit 5$/,
    );
    // Before the first write, the hint must not replace the rejected time by a revision that deletes the keys.
    expect(await proa("proa kv revert app/ --at 10m")).toMatch(
      /hint: add --prefix: .*kv revert --prefix app\/ --at 10m /,
    );
    for (const keys of ["app/ --rev 1", "--prefix app/ --at 10m"])
      expect(await proa(`proa kv revert ${keys} --no-atomic -m why --as-deployment`)).toContain(
        "kv revert --prefix app/ --rev 1 --message why --as-deployment --no-atomic ",
      );
    expect(await proa("proa kv revert app/")).toMatch(/their undo: .*kv history --prefix app\//);
    expect(await client.revision()).toBe(revision);
    expect(await proa("proa kv revert app/ --rev 1 --prefix")).toContain("deleted 1");
  }));

test("a missing key that is a prefix is reported with a command that works", () =>
  onNode(async ({ client, proa, sh }) => {
    await client.put("my app/a", "1");
    const followHint = async (line: string) => proa(/: (proa kv .*)/.exec(await proa(line))[1]);
    expect(await followHint("proa get 'my app/b'")).toBe("my app/a\n");
    expect(await followHint("proa get 'my app/'")).toBe("my app/a\t1\n");
    expect(await sh("proa watch 'my app/' --timeout 1ms")).toContain("proa kv watch --prefix 'my app/'");
    expect(await followHint("proa del 'my app/'")).toBe("ok rev=3 deleted=1\n");
  }));

test("a value from a file keeps its bytes up to one mebibyte, and a larger value is rejected", () =>
  onNode(async ({ client, env, proa }) => {
    const value = randomBytes(1024 * 1024);
    writeFileSync(`${env["HOME"]}/value`, value);
    expect(await proa("proa put big @value")).toBe("ok rev=2\n");
    expect(JSON.parse(await proa("proa get big --json")).value_b64).toBe(value.toString("base64"));
    writeFileSync(`${env["HOME"]}/value`, "x", { flag: "a" });
    expect(await proa("proa put big @value")).toMatch(/1048576.*exit 2$/s);
    expect(await client.revision()).toBe(2);
  }));

test("keys that resemble paths or queries stay distinct, and are listed in byte order", () =>
  onNode(async ({ client, proa }) => {
    const texts = ["a b", ..."a/b a ~ é 😀 \uffee . .. a/../b a//b %41 ?x=1 # + \\".split(" ")];
    const keys = [...texts, [0], [0x61, 0], [0xff], [0xc3, 0x28]].map((key) => Buffer.from(key));
    await Promise.all(keys.map((key) => client.put(key, key)));
    for (const text of texts) expect(await proa(`proa get '${text}'`)).toBe(text);
    const { kvs } = JSON.parse(await proa("proa ls --json"));
    const listed = kvs.map(({ key, key_b64 }) => key_b64 ?? Buffer.from(key).toString("base64"));
    expect(listed).toEqual(keys.sort(Buffer.compare).map((key) => key.toString("base64")));
  }));

test("get, ls, diff and revert take a time", () =>
  onNode(async ({ client, proa, sh }) => {
    await client.put("app/a", "old");
    expect(await proa("proa cluster set history_age=36h")).toMatch(
      /^the history of the space default is kept for at least 36h.*\nhistory_age=36h\n$/,
    );
    const at = new Date();
    await until("the next second", () => Promise.resolve(Date.now() >= at.getTime() - at.getMilliseconds() + 1050));
    await client.txn({ then: ["app/a", "app/b"].map((put) => ({ put, value: "new" })) });
    const inTokyo = new Date(at.getTime() + 9 * 3_600_000).toISOString().slice(0, 19).replace("T", " ");
    const withTime = (line: string): Promise<string> => sh(`TZ=Asia/Tokyo proa ${line} --at '${inTokyo}'`);
    expect(await withTime("ls --values")).toBe("app/a\told\n");
    expect(await withTime("kv diff --prefix app/ --until now --keys-only -q")).toBe("~ app/a\n+ app/b\n");
    expect(await withTime("kv revert --prefix app/")).toBe(
      `reverting to ${inTokyo.replace(" ", "T")}+09:00 (revision 2)\nrestored 1 keys, deleted 1 rev=4\n`,
    );
    expect(await sh("proa kv history app/a | cut -f 1-3")).toBe("4\tput\told\n3\tput\tnew\n2\tput\told\n");
  }));

test("a revert to a time before the first write is rejected, with that time in the local zone", () =>
  onNode(async ({ client, proa, sh }) => {
    await client.put("app/a", "1");
    const [first] = (await client.history("app/a", { times: true })).versions;
    const inTokyo = `${new Date((first?.timeMs ?? 0) + 9 * 3_600_000).toISOString().slice(0, 19)}+09:00`;
    const rejected = await sh("TZ=Asia/Tokyo proa kv revert --prefix app/ --at 1h");
    expect(rejected).toContain(`the first write was at ${inTokyo}`);
    expect(rejected).toMatch(/: proa kv revert --prefix app\/ --rev 1 --space default --cluster-id \S+\nexit 5$/);
    expect(await client.revision()).toBe(2);
    expect(await proa("proa get app/a --at 1w")).toMatch(/no such key at 2\d{3}-.*\n.*: proa kv ls app\/ --at 1w\n/);
    expect(await sh("TZ=Asia/Tokyo proa get a --at 2999-01-01")).toContain("at 2998-12-31T15:00:00Z");
    expect(await sh("TZ=UTC0 proa get a --at 2999-01-01")).toContain("in the future");
    expect(await sh("TZ=UTC-3 proa get a --at 2999-01-01T00:00+03")).toContain("in the future");
  }));

test("a local time follows a zone file or a rule in TZ, and is rejected if it is ambiguous", () =>
  onNode(async ({ env, proa, sh }) => {
    const rule = "AAA3:30BBB,M10.1.0,M4.1.0/3";
    // A zone file of version 2 with one type and no transitions.
    const block = Buffer.alloc(44 + 6 + 1);
    block.write("TZif2");
    block[39] = block[43] = 1;
    writeFileSync(`${env["HOME"]}/Japan`, Buffer.concat([block, block, Buffer.from(`\n${rule}\n`)]));
    for (const zone of [`TZ=${rule}`, "TZ=:$PWD/Japan", "TZDIR=$PWD TZ=Japan"])
      expect(await sh(`${zone} proa get a --at 2999-01-01`)).toContain("at 2999-01-01T02:30:00Z");
    expect(await proa(`TZ=${rule} proa kv revert a --at '2024-04-07 02:30'`)).toMatch(/occurs twice.*exit 2$/s);
    expect(await proa("TZ=UTC+3 proa get a --at 12:00")).toMatch(/offset such as -03:00.*exit 2$/s);
    await sh("head -c 60 Japan >cut");
    for (const zone of ["TZDIR=. TZ=cut", "TZDIR=. TZ=Europe/Berlin"])
      expect(await proa(`${zone} proa get a --at 12:00`)).toMatch(/not a supported time zone.*exit 2$/s);
  }));

test("revert, edit, export and import handle the largest keys and values that the etcd API can store", () =>
  onNode(async ({ client, proa }) => {
    const { id: lease } = await client.lease.grant({ ttlMs: 600_000 });
    await client.put("app/empty", "");
    await client.put(Buffer.concat([Buffer.from("app/"), Buffer.alloc(8188, 0xff)]), Buffer.alloc(1_300_000, 0xfe), {
      large: true,
      lease,
    });
    const { revision } = await client.put("app/zeros", new Uint8Array(7.5 * 1024 * 1024), { large: true });
    await proa("proa kv export --prefix app/ dump.jsonl");
    await client.deleteRange({ prefix: "app/" });
    await client.put("app/zeros", "0");
    const diff = `proa kv diff --prefix app/ --rev ${revision} --keys-only -q`;
    expect(await proa(`proa kv revert --prefix app/ --rev ${revision} --no-atomic`)).toMatch(
      /gRPC.*\nrestored 3 keys.*\n$/,
    );
    expect(await proa(diff)).toBe("");
    expect((await client.range({ prefix: "app/" }, { keysOnly: true })).items.map((item) => item.lease)).toEqual([
      0,
      0,
      lease,
    ]);
    await client.deleteRange({ prefix: "app/" });
    expect([await proa("proa kv import dump.jsonl --without-leases -q"), await proa(diff)]).toEqual(["", ""]);
    expect(await proa("EDITOR='truncate -s 2000000' proa kv edit app/zeros")).toMatch(/^ok/);
    expect(await proa("EDITOR='truncate -s 2000000' proa kv edit app/empty")).toMatch(/shorten it to 1 MiB.*\nexit 2$/);
    const conflict = await proa("EDITOR='proa put app/zeros 0 -q; truncate -s 1500000' proa kv edit app/zeros");
    await proa(/proa kv .*/.exec(conflict)?.[0] ?? "");
    expect((await client.get("app/zeros"))?.value.length).toBe(1_500_000);
  }));

test("revert detaches a key from a lease that it got without a change of its value", () =>
  onNode(async ({ client, proa }) => {
    await client.put("a", "1");
    await client.put("a", "1", { ttlMs: 600_000 });
    expect(await proa("proa kv revert a --dry-run --values")).toContain("+(lease: none)");
    await proa("proa kv revert a");
    expect(await client.get("a")).toMatchObject({ text: "1", lease: 0 });
  }));

test("a revert of a key whose lease has ended suggests a command that restores its value", () =>
  onNode(async ({ client, proa, sh }) => {
    const value = Uint8Array.of(0xff, 0x0a);
    for (const key of ["a b;c", "-k", "line\nbreak"]) {
      const { revision } = await client.put(key, value, { ttlMs: 600_000 });
      await client.delete(key);
      const output = await proa(`proa kv revert --prefix '' --allow-empty-prefix --rev ${revision}`);
      expect(output).toEndWith("exit 6");
      await sh(/: (proa kv get [^]*?)\nexit 6$/.exec(output)?.[1]?.replace("DURATION", "10m") ?? "false");
      const restored = await client.get(key);
      expect([[...(restored?.value ?? [])], restored?.lease === 0]).toEqual([[...value], false]);
    }
  }));

test("no result or error prints a control character, but redirected values and exports keep their bytes", () =>
  onNode(async ({ client, env, proa }) => {
    const text = "x\u009b2J\u202ey";
    await client.put(text, text);
    expect(JSON.parse(await proa(`proa get ${text} --json`))).toMatchObject({ key: text, value: text });
    await writeCa({ directory: `${env["HOME"]}/tls`, name: text, days: 1, isRenewal: false });
    for (const line of ["ls --json", "cert show", "cert show --json", `get ${text}x`])
      expect([line, await proa(`proa ${line}`)]).toEqual([
        line,
        expect.stringMatching(/^[ -~\n]*x\\(?:xc2|u009b)[ -~\n]*$/),
      ]);
    expect(await proa(`proa get ${text}`)).toBe(text);
    expect(await proa("proa kv export")).toContain(text);
  }));

test("a mistyped time, duration or setting is rejected with the correction", () =>
  onNode(async ({ proa }) => {
    for (const [line, correction] of [
      ["TZ=UTC-3 proa get a --at 13:17", "TZ=UTC-3"],
      ["proa get a --at 1M", "M is ambiguous"],
      ["proa cluster set history_age=1M", "M is ambiguous"],
      ["proa kv diff a --rev 2m", "--at 2m"],
      ["proa cluster set history-age=1d", "did you mean history_age?"],
      ["proa lease grant 60", "60s"],
      ["proa put a 1 --ttl 60", "60s"],
    ] as const) {
      const output = await proa(line);
      expect(output).toContain(correction);
      expect(output).toMatch(/exit 2$/);
    }
  }));

test("cluster set rejects a setting that has two values, and changes nothing", () =>
  onNode(async ({ proa }) => {
    const output = await proa("proa cluster set history_bytes=64MiB request_answers=5000 history_bytes=32MiB");
    expect(output).toMatch(/Cannot set history_bytes: it is given with several values.*exit 2$/s);
    expect(await proa("proa cluster set")).not.toContain("request_answers=5000");
    expect(await proa("proa cluster set history_bytes=32MiB history_bytes=32MiB")).toContain("history_bytes=33554432");
    expect(await proa("proa cluster set backup_recipients=a backup_recipients=b")).toContain("keys by commas");
  }));

test("a revert with --no-atomic keeps later changes and lists the keys that it could not restore", () =>
  onNode(async ({ client, proa }) => {
    await client.txn({ then: ["a/1", "a/2", "a/3"].map((put) => ({ put, value: "old" })) });
    await client.put("a/leased", "old", { ttlMs: 600_000 });
    await client.deleteRange({ prefix: "a/" });
    await client.put("a/2", "new");
    const said = await proa("proa kv revert --prefix a/ --rev 3 --until 4 --no-atomic");
    expect(said).toContain("a/2: it has been changed since\nnot reverted: a/leased: its lease has ended\n");
    expect(said).toMatch(/^restored 2 keys.*exit 6$/ms);
    expect(await proa("proa ls a/ --values")).toBe("a/1\told\na/2\tnew\na/3\told\n");
    expect(await proa("proa kv diff a/2 --rev 2 -q")).toBe("~ a/2\n    -old\n    +new\n");
    expect([await proa("proa kv revert a/2 -q"), await proa("proa ls a/")]).toEqual(["", "a/1\na/3\n"]);
    const lock = await client.lock("x");
    expect(await proa("proa kv revert --prefix '' --allow-empty-prefix --rev 1")).toContain("it belongs to a lock");
    expect(await proa("proa ls")).toBe(`${lock.key}\n`);
  }));

test.skipIf(noTerminal !== null)(
  `the printed undo command restores all keys of a large delete${leftOut(noTerminal)}`,
  () =>
    onNode(async ({ client, proa, sh }) => {
      const count = runsAllSetups ? 100_000 : 12_000;
      for (let at = 0; at < count; at += 100)
        await client.txn({
          then: Array.from({ length: 100 }, (_, i) => ({ put: `a/${i % 2}/${at + i}`, value: String(at + i) })),
        });
      await client.put("a/00", "");
      expect(await proa("proa ls a/ --depth 1")).toBe("a/0/\na/00\na/1/\n");
      const listing = await proa("proa ls --values");
      const reply = (word: string) =>
        sh(
          `echo ${word} | script -qec "PROA_ENDPOINTS= proa del --prefix '' --allow-empty-prefix -e $PROA_ENDPOINTS" /dev/null`,
        );
      expect(await reply("n")).toContain("Cancelled");
      const [, undo = ""] = new RegExp(`deleted=${count + 1}\\s+undo: (.*)`).exec(await reply("y")) ?? [];
      expect(undo).toContain("--endpoints");
      const [, inParts = ""] = /in several revisions: (.*)\nexit 2$/.exec(await sh(undo)) ?? [];
      expect(await sh(inParts)).toContain(`restored ${count + 1} keys`);
      expect((await proa("proa ls --values")) === listing).toBe(true);
    }),
);

test.skipIf(noTerminal !== null)(`a delete that exceeds history_bytes warns about its undo${leftOut(noTerminal)}`, () =>
  onNode(async ({ client, proa, sh }) => {
    await proa("proa cluster set history_bytes=8KiB");
    await client.put("small/1", "x");
    await client.put("large/1", "x".repeat(20_000));
    const del = (prefix: string) => sh(`script -qec "proa del --prefix ${prefix}" /dev/null </dev/null`);
    expect(await del("small/")).not.toContain("warning");
    expect(await del("large/")).toContain("exceeds history_bytes");
  }),
);

test("commands that need a temporary file name TMPDIR if it is missing", () =>
  onNode(async ({ sh }) => {
    await sh("touch raft.db");
    for (const command of ["backup info -", "log verify .", "kv edit k", "kv watch k --exec true", "bench --local 1"])
      expect(await sh(`echo | TMPDIR=$PWD/none proa ${command}`)).toMatch(
        /temporary file in \S+none: no such file or directory\nhint: set TMPDIR .*\nexit 9$/,
      );
  }));

test("an edit is saved by compare-and-set, and a conflict keeps the text", () =>
  onNode(async ({ client, proa, sh }) => {
    const { lease } = await client.put("k", "1", { ttlMs: 600_000 });
    expect(await proa("EDITOR='echo 1 >' proa kv edit k")).toBe("not changed\n");
    expect(await sh("EDITOR='echo 2 >' proa kv edit k -q; proa get k; ls")).toBe("2");
    expect((await client.get("k"))?.lease).toBe(lease);
    const said = await proa("EDITOR='proa put k theirs -q; echo mine >' proa kv edit k");
    expect([said.slice(-6), (await client.get("k"))?.text]).toEqual(["exit 6", "theirs"]);
    await proa(/proa kv put .*/.exec(said)?.[0] ?? "");
    expect((await client.get("k"))?.text).toBe("mine");
  }));

test("proa run passes keys as variables, and restarts the program for a valid change", () =>
  onNode(async ({ client, sh, env }) => {
    await client.put("base/db/host", "base");
    await client.put("app/db/host", "a $b");
    expect(
      await sh("HTTPS_PROXY=p proa run --prefix base/ --prefix app/ -- sh -c 'echo $DB_HOST $HTTPS_PROXY; exit 9'"),
    ).toBe("a $b p\nexit 9");
    const program = ["sh", "-c", 'echo "with $DB_HOST"; exec sleep 60'];
    const child = spawn(binary, ["run", "--prefix", "app/", "--restart", "--debounce", "1ms", "--", ...program], {
      env,
    });
    const ended = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (output += String(bytes)));
    const printed = (text: string) => until(text, () => Promise.resolve(output.includes(text)));
    try {
      await printed("with a $b");
      await client.put("app/db-host", "next");
      await printed("also gives DB_HOST");
      await client.delete("app/db/host");
      await printed("with next");
    } finally {
      child.kill();
    }
    expect([(await ended)[1], output.match(/^with /gm)?.length]).toEqual(["SIGTERM", 2]);
  }));

test("proa run rejects a key that would select code, or whose value a variable cannot hold", () =>
  onNode(async ({ client, sh }) => {
    const rejected = { path: "/bin", "ld/preload": "", nul: "a\0b", bytes: Uint8Array.of(0xff) };
    for (const [at, [name, value]] of Object.entries(rejected).entries()) {
      await client.put(`${at}/${name}`, value);
      expect(await sh(`proa run --prefix ${at}/ -- true`)).toMatch(/Cannot pass .* as a variable.*exit 2$/s);
    }
    await client.put("0/directory/", "");
    expect(await sh("proa run --prefix 0/ --env-prefix OWN_ -- env | grep ^OWN_")).toBe("OWN_PATH=/bin\n");
  }));

test.skipIf(noTerminal !== null)(`proa run lets the program use the terminal${leftOut(noTerminal)}`, () =>
  onNode(async ({ client, sh }) => {
    await client.put("app/a", "prompt");
    const line = "proa run --prefix app/ -- sh -c 'echo \\$A > /dev/tty; exit 3'";
    expect(await sh(`script -qec "${line}" /dev/null </dev/null`)).toBe("prompt\r\nexit 3");
  }),
);

const noPs = missing(["ps"]);

test.skipIf(noPs !== null)(`suspending proa run --restart suspends the program${leftOut(noPs)}`, () =>
  onNode(async ({ env, sh }) => {
    const program = ["sh", "-c", "echo $$; exec sleep 60"];
    const child = spawn(binary, ["run", "--prefix", "app/", "--allow-empty", "--restart", "--", ...program], { env });
    const ended = once(child, "close");
    try {
      const pids = `${String(child.pid)},${(await firstOutput(child.stdout)).trim()}`;
      const stopped = async () => (await sh(`ps -o stat= -p ${pids}`)).match(/T/g)?.length ?? 0;
      child.kill("SIGTSTP");
      await until("both have stopped", async () => (await stopped()) === 2);
      child.kill("SIGCONT");
      await until("both run", async () => (await stopped()) === 0);
    } finally {
      child.kill("SIGKILL");
    }
    await ended;
  }),
);

test.skipIf(noTerminal !== null)(`proa shell runs commands from a terminal or a script${leftOut(noTerminal)}`, () =>
  onNode(async ({ sh }) => {
    expect(await sh(`printf 'put a "1 2"\\nget a\\nquit\\n' | script -qec 'proa shell' /dev/null`)).toContain(
      "ok rev=2\r\n1 2\r\n",
    );
    expect(await sh("printf '# note\\nget b\\nput b 1\\n' | proa shell")).toEndWith("exit 5");
    expect(await sh("echo del a --context other | proa shell")).toEndWith("exit 2");
    expect(await sh("proa ls")).toBe("a\n");
  }),
);

test.skipIf(noTerminal !== null)(`proa shell saves no line that may hold a secret${leftOut(noTerminal)}`, () =>
  onNode(async ({ sh }) => {
    const lines = ["put a secret", "get a", "user add bob:secret", "usr add bob:secret", "get a --user 'b c:secret'"];
    const typed = `printf '%s\\n' ${lines.map((line) => `"${line}"`).join(" ")} quit`;
    await sh(`${typed} | XDG_STATE_HOME=$PWD/state script -qec 'proa shell' /dev/null`);
    expect(await sh("cat state/proa/shell_history")).toBe("get a\n");
  }),
);
