/** Runs the files of a release on every platform that this machine can emulate. Nothing here is ever skipped. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { compile } from "../../scripts/build.ts";
import { signatureFault } from "../../scripts/code_signature.ts";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { type Download, unpack, withDownload } from "./download.ts";
import { oldCpu, type Platform, platforms } from "./platforms.ts";

function testOn(platform: Platform, title: string, body: (download: Download) => Promise<void>): void {
  test(title, () => withDownload(platform, body), 1_200_000);
}

for (const platform of platforms)
  describe(platform.download, () => {
    testOn(platform, "the demo keeps its keys through a crash, a restart and a restore", demo);
    testOn(platform, "a node from --init serves over TLS and runs programs", async (download) => {
      const [peer, client] = await freePorts(2);
      const node = await download.startNode(`--init --data n1 --advertise 127.0.0.1:${peer},127.0.0.1:${client}`);
      await download.proa("put app/greeting hello");
      // The field names the system and the CPU as the runtime does, so it does not include the C library.
      const name = platform.download.replace("windows", "win32").replace("-musl", "");
      expect(JSON.parse(await download.proa("version --json"))).toMatchObject({ platform: name });
      if (platform.download.startsWith("linux")) await runPrograms(download);
      await download.proa("node stop --data n1");
      await node.ended;
    });
  });

testOn(oldCpu, "linux-x64 without AVX: a node keeps its keys through a restart", async (download) => {
  const [peer, client] = await freePorts(2);
  const first = await download.startNode(`--id 1 --servers 1,127.0.0.1:${peer},127.0.0.1:${client} --data n1`);
  await download.proa(`put greeting hello --endpoints 127.0.0.1:${client}`);
  await download.proa("node stop --data n1");
  await first.ended;
  await download.startNode("--existing --data n1");
  expect(await download.proa(`get greeting --endpoints 127.0.0.1:${client}`)).toBe("hello");
});

for (const platform of ["darwin-x64", "darwin-arm64"])
  test(`${platform}: the download and a build have valid signatures`, () =>
    inTempDirectory((directory) => {
      const outfile = join(directory, "built");
      compile({ mode: "jit", target: `bun-${platform}`, outfile });
      for (const path of [unpack(platform, directory), outfile]) expect(signatureFault(readFileSync(path))).toBeNull();
    }));

async function demo(download: Download): Promise<void> {
  try {
    await download.proa("demo up");
    await download.proa("put before crash");
    await download.proa("demo kill 1");
    await download.proa("put after crash");
    await download.proa("demo restart 1");
    await download.proa("demo kill 2"); // the next read needs node 1 for its quorum
    expect(await download.proa("get before")).toBe("crash");
    await download.proa("backup save backup.snapshot");
  } finally {
    await download.run("demo down --wipe");
  }
  const [peer, client] = await freePorts(2);
  await download.proa(
    `backup restore backup.snapshot --id 1 --servers 1,127.0.0.1:${peer},127.0.0.1:${client} --data n1`,
  );
  await download.startNode("--existing --data n1");
  expect(await download.proa(`get after --endpoints 127.0.0.1:${client}`)).toBe("crash");
}

/** Only the launcher that calls the C library passes descriptors on. If it fails to load, proa silently uses another. */
async function runPrograms(download: Download): Promise<void> {
  expect(await download.proa("run --prefix app/ -- sh -c", 'echo "$GREETING"')).toBe("hello");
  const locked = await download.shell(`echo inherited | "$@" lock job -- sh -c 'cat <&3; exit 7' 3<&0 </dev/null`);
  expect(locked).toMatchObject({ status: 7, stdout: "inherited\n" });
}
