/** `proa snapshot` with nodes that disconnect, stall or send corrupt bytes, and with files that cannot be written. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { newMembership } from "../../src/raft/mod.ts";
import { SavedSnapshotEncoder } from "../../src/storage/mod.ts";
import { nodeHeaders } from "../client/foreign_server.ts";
import { run } from "../helpers/run.ts";
import type { Finished } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { proa } from "./in_process.ts";
import { jsonError, jsonObject, proaCommand } from "./proa.ts";
import { notLinux } from "../helpers/tools.ts";

/** The bytes of a saved snapshot, whose image is none. */
function savedBytes(): Uint8Array {
  const parts: Uint8Array[] = [];
  const facts = {
    clusterId: "0".repeat(32),
    cluster: "old",
    nodeId: 2,
    revision: 41,
    keys: 7,
    savedAt: "2026-01-02T03:04:05.678Z",
    version: "0.1.0",
  };
  const meta = { group: 0, index: 17, term: 2, membership: newMembership({ voters: [1] }) };
  const encoder = new SavedSnapshotEncoder(facts, meta, (bytes) => parts.push(bytes.slice()));
  encoder.append(new Uint8Array(5000));
  encoder.finish();
  return new Uint8Array(Buffer.concat(parts));
}

/** Runs `use` with the endpoint of a node that sends `bytes` as its snapshot, and then does what `end` says. */
async function withNode(
  bytes: Uint8Array,
  end: "end" | "cut" | "hang",
  use: (endpoint: string) => Promise<void>,
  removedSpaces: readonly { readonly name: string }[] = [],
): Promise<void> {
  const server = createServer((request, response) => {
    const isOfDefault = request.url?.startsWith("/v1/spaces/default/") === true;
    if (!isOfDefault && request.url?.startsWith("/v1/spaces/") === true)
      return void response.writeHead(404, nodeHeaders).end('{"error":{"code":"NO_SPACE","message":"no such space"}}');
    response.writeHead(200, nodeHeaders);
    if (!isOfDefault && request.url?.startsWith("/v1/spaces") === true)
      return void response.end(JSON.stringify({ spaces: removedSpaces }));
    response.write(bytes, () => {
      if (end === "end") response.end();
      else if (end === "cut") response.destroy();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    await use(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
}

test("save atomically replaces an existing file, also through a symlink", () =>
  inTempDirectory((directory) =>
    withNode(savedBytes(), "end", async (endpoint) => {
      const [file, link] = [join(directory, "file"), join(directory, "link")];
      writeFileSync(file, "");
      symlinkSync(file, link);
      const saved = await proa(["snapshot", "save", link, "-e", endpoint]);
      expect(saved).toEqual({
        status: 0,
        stdout: `saved revision 41, 7 keys, 5000 bytes to ${link}\n`,
        stderr: "",
      });
      expect(Buffer.compare(readFileSync(file), savedBytes())).toBe(0);
      expect(readdirSync(directory).sort()).toEqual(["file", "link"]);
      const info = jsonObject((await proa(["snapshot", "info", file, "--json"])).stdout);
      expect(info).toMatchObject({ revision: 41, index: 17, keys: 7, bytes: 5000, ok: true });
      // The checksums fit, and still it is no image of a store.
      const where = ["--id", "1", "--servers", "1,127.0.0.1:4001", "--data", join(directory, "n1")];
      const restored = await proa(["snapshot", "restore", file, ...where]);
      expect([restored.status, restored.stderr.includes("not a key-value snapshot")]).toEqual([9, true]);
      expect(existsSync(join(directory, "n1"))).toBe(false);
    }),
  ));

const whole = savedBytes();
const damaged = whole.slice();
damaged[3000] = 1;

for (const [name, bytes, end, says, flags] of [
  ["a dropped connection", whole.subarray(0, 3000), "cut", "connection", []],
  ["a truncated stream", whole.subarray(0, 3000), "end", "does not match its digest", []],
  ["a corrupt stream", damaged, "end", "does not match its digest", []],
  ["a stalled stream", whole.subarray(0, 3000), "hang", "it sent nothing for 2000 ms", ["--timeout", "2s"]],
] as const) {
  test(`an incomplete snapshot does not replace an existing file: ${name}`, () =>
    inTempDirectory(async (directory) => {
      const file = join(directory, "file");
      writeFileSync(file, "before");
      await withNode(bytes, end, async (endpoint) => {
        const saved = await proa(["snapshot", "save", file, "-e", endpoint, "--json", ...flags]);
        const error = jsonError(saved.stderr);
        expect([saved.status, error["code"], error["applied"]]).toEqual([3, "UNREACHABLE", "no"]);
        expect(String(error["message"])).toContain(says);
        expect(readFileSync(file, "utf8")).toBe("before");
        expect(readdirSync(directory)).toEqual(["file"]);
      });
    }));
}

test("save advises a repetition if a space is removed after it was listed", () =>
  inTempDirectory((directory) => {
    const save = async (endpoint: string): Promise<void> => {
      const { status, stderr } = await proa(["snapshot", "save", join(directory, "file"), "-e", endpoint]);
      expect(status).toBe(3);
      expect(stderr).toMatch(/missing: gone\nhint: .*repeat the command/);
    };
    return withNode(whole, "end", save, [{ name: "gone" }]);
  }));

test("a truncated snapshot on stdout exits with 3", () =>
  withNode(whole.subarray(0, 3000), "end", async (endpoint) => {
    expect((await proa(["snapshot", "save", "-", "-e", endpoint])).status).toBe(3);
  }));

for (const [verb, calls] of Object.entries<
  readonly (readonly [args: readonly string[], status: number, says: string])[]
>({
  save: [
    [["folder"], 2, "not a regular file"],
    [["missing/file"], 9, "ENOENT"],
    [["file", "-e", "127.0.0.1:1", "--timeout", "1s"], 3, "no endpoint responds"],
  ],
  info: [
    [["missing"], 2, "no such file"],
    [["folder"], 2, "it is not a regular file"],
  ],
  restore: [
    [["missing"], 2, "no such file"],
    [["missing", "--servers", "1,a:1"], 2, "--id"],
    [["missing", "--name", "a", "--id", "1"], 2, "cannot be combined"],
    [["missing", "--id", "2", "--servers", "1,a:1", "--data", "x"], 2, "does not name it"],
    [["missing", "--id", "1", "--servers", "1,a:1;2,b:1", "--members", "1", "--data", "x"], 2, "2 is in neither"],
  ],
})) {
  test(`snapshot ${verb} rejects an unusable file`, () =>
    inTempDirectory(async (directory) => {
      mkdirSync(join(directory, "folder"));
      for (const [[file = "", ...flags], status, says] of calls) {
        const done = await proa(["snapshot", verb, join(directory, file), ...flags]);
        expect([done.status, done.stderr.includes(says) ? says : done.stderr]).toEqual([status, says]);
      }
      expect(readdirSync(directory)).toEqual(["folder"]);
    }));
}

test("save writes to pipes and devices without replacing them, and fails on a full device or an unread pipe", () =>
  inTempDirectory((directory) =>
    withNode(savedBytes(), "end", async (endpoint) => {
      const shell = (script: string): Promise<Finished> =>
        run("/bin/sh", ["-c", script, "sh", ...proaCommand, "snapshot", "save", "-e", endpoint], {
          cwd: directory,
        });
      const says = (to: string): string => `saved revision 41, 7 keys, 5000 bytes${to}\n`;
      const arrived = (name: string): number => Buffer.compare(readFileSync(join(directory, name)), savedBytes());

      expect(await shell('"$@" /dev/stdout | cat >stdout')).toEqual({ status: 0, stdout: "", stderr: says("") });
      expect((await shell('ln -s /dev/stdout link; "$@" link | cat >linked')).stderr).toBe(says(""));
      expect((await shell('"$@" /dev/fd/4 4>descriptor')).stdout).toBe(says(" to /dev/fd/4"));
      expect((await shell('mkfifo pipe; cat pipe >piped & "$@" pipe; wait')).stdout).toBe(says(" to pipe"));
      expect(["stdout", "linked", "descriptor", "piped"].map(arrived)).toEqual([0, 0, 0, 0]);
      expect(readdirSync(directory).sort()).toEqual(["descriptor", "link", "linked", "pipe", "piped", "stdout"]);

      expect((await shell('"$@" /dev/null && test -c /dev/null')).status).toBe(0);
      expect((await shell('{ "$@" /dev/stdout; echo $? >&2; } | true')).stderr).toEndWith("0\n");
      if (notLinux === null) expect((await shell('"$@" /dev/full')).stderr).toContain("Cannot write /dev/full: ENOSPC");
      const unread = await shell('"$@" pipe --timeout 100ms');
      expect(unread.status).toBe(124);
      expect(unread.stderr).toStartWith("proa: error: Cannot write pipe: the pipe has no reader\n");
      expect(readdirSync(directory).sort()).toEqual(["descriptor", "link", "linked", "pipe", "piped", "stdout"]);
    }),
  ));

test("an archive is named as such, and not as a corrupt backup or a workbook", () =>
  inTempDirectory(async (cwd) => {
    writeFileSync(join(cwd, "backup"), savedBytes());
    writeFileSync(join(cwd, "backup.zip"), "PK\x03\x04");
    await run("tar", ["czf", "backup.tar.gz", "backup"], { cwd });
    for (const [file, format] of Object.entries({ "backup.zip": "zip", "backup.tar.gz": "tar" }))
      expect((await proa(["backup", "info", file], { cwd })).stderr).toContain(`a ${format} archive\nhint: extract`);
  }));

test("save does not take an S3 address for a path", () =>
  inTempDirectory(async (cwd) => {
    for (const flags of [[], ["--all"]]) {
      const { status, stderr } = await proa(["backup", "save", "s3://bucket/a", "-e", "127.0.0.1:1", ...flags], {
        cwd,
      });
      expect([status, stderr, readdirSync(cwd)]).toEqual([9, expect.stringContaining("an S3 address"), []]);
    }
  }));

test("restore rejects flags that name a cluster, but not of variables", () =>
  inTempDirectory(async (HOME) => {
    const options = { cwd: HOME, env: { HOME, PROA_ENDPOINTS: "127.0.0.1:1" } };
    await proa(["context", "add", "prod"], options);
    for (const flags of [[], ["--endpoints", "127.0.0.1:2"], ["--context", "prod"]]) {
      const { stderr } = await proa(["backup", "restore", "missing", "--data", "data", ...flags], options);
      expect(stderr.match(/--\w+(?=: the command connects to no cluster)/g) ?? []).toEqual(flags.slice(0, 1));
    }
  }));
