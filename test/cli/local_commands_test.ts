/** Commands that send no credentials work with a user whose password is unknown. */
import { expect, test } from "bun:test";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { proa } from "./proa.ts";

test.each([
  "backup info DIR/file",
  "backup restore DIR/file --data DIR/data",
  "backup ls DIR",
  "backup save DIR/file --data DIR/data",
  "node stop --data DIR/data",
  "node install --print --data DIR/data",
  "node recover --data DIR/data",
  "node reset-password --data DIR/data",
  "etcd --version",
  "lab ls",
])("proa %s does not ask for the password of PROA_USER", (line) =>
  inTempDirectory(async (directory) => {
    const words = line.split(" ").map((word) => word.replace("DIR", directory));
    const { stderr } = await proa(words, { env: { PROA_USER: "ada" } });
    expect(stderr).not.toContain("PROA_PASSWORD");
  }),
);

test.each(["backup ls", "backup save file", "cert rotate"])("proa %s asks for the password", async (line) => {
  const { stderr } = await proa(line.split(" "), { env: { PROA_USER: "ada" } });
  expect(stderr).toContain("PROA_PASSWORD");
});
