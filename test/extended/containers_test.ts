/** Nodes whose listen and advertised addresses differ: on separate networks behind a router, and in containers built from the image. */
import { cpSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";
import { executableNotices } from "../../scripts/licenses/products.ts";
import { obstacle } from "../e2e/namespaces.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const binary = proaBinary();
const [program, ...before] = runFile;
const child = fileURLToPath(new URL("../e2e/translated_child.ts", import.meta.url));
const imageScript = fileURLToPath(new URL("../../deploy/container/image.sh", import.meta.url));

async function expectCluster(args: readonly string[]): Promise<void> {
  const { status, stdout, stderr } = await run(program, [...before, child, ...args]);
  expect([stdout, status === 0 ? "" : stderr]).toEqual(["ok: a cluster\nok: another leader\n", ""]);
}

const networkReason = obstacle();

for (const kind of ["tcp", "udp"]) {
  test.skipIf(networkReason !== null)(
    `nodes that listen on 0.0.0.0 and advertise other addresses form a cluster over ${kind}${leftOut(networkReason)}`,
    () => expectCluster([kind]),
  );
}

const imageReason = networkReason ?? missing(["skopeo", "umoci"], { root: true });

test.skipIf(imageReason !== null)(
  `skopeo and umoci accept the image, and three containers form a cluster${leftOut(imageReason)}`,
  () =>
    inTempDirectory(async (directory) => {
      const image = join(directory, "image");
      const made = await run(imageScript, [binary, image, "test"]);
      expect([made.status, made.stderr]).toEqual([0, ""]);
      const inspected = await run("skopeo", ["inspect", "--config", `oci:${image}:test`]);
      expect(JSON.parse(inspected.stdout)).toMatchObject({
        os: "linux",
        config: { User: "65532:65532", Entrypoint: ["/usr/bin/proa"], Cmd: ["node", "start"] },
      });
      const bundle = join(directory, "bundle");
      const unpacked = await run("umoci", ["unpack", "--image", `${image}:test`, bundle]);
      expect(unpacked.status).toBe(0);
      const shipped = (name: string): string => readFileSync(join(bundle, "rootfs/usr/share/doc/proa", name), "utf8");
      expect(shipped("LICENSE")).toBe(readFileSync(new URL("../../LICENSE", import.meta.url), "utf8"));
      expect(shipped("THIRD_PARTY_NOTICES")).toBe(executableNotices());
      for (const id of ["1", "2", "3"]) {
        cpSync(join(bundle, "rootfs"), join(directory, id), { recursive: true });
        for (const name of ["proc", "dev"]) mkdirSync(join(directory, id, name), { recursive: true }); // as engines do
      }
      await expectCluster(["tcp", directory]);
    }),
);
