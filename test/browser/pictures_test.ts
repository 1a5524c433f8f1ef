/** The script that takes the pictures of the README. Only the release check runs it, because it starts two clusters. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { obstacle } from "../e2e/namespaces.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut } from "../helpers/tools.ts";
import { browserIsMissing } from "./browser.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** The width and the height in the header of a PNG file. */
function sizeOf(path: string): readonly number[] {
  const bytes = readFileSync(path);
  return [bytes.readUInt32BE(16), bytes.readUInt32BE(20)];
}

if (runsAllSetups) {
  const reason = browserIsMissing ?? obstacle();
  test.skipIf(reason !== null)(`the script takes both pictures in the size of the manual's${leftOut(reason)}`, () =>
    inTempDirectory(async (directory) => {
      const { status, stderr } = await run(process.execPath, [pathOf("../../scripts/pictures.ts"), directory]);
      expect(status, stderr).toBe(0);
      const names = readdirSync(directory).sort();
      expect(names).toEqual(["changes.png", "dashboard.png"]);
      for (const name of names) expect(sizeOf(join(directory, name))).toEqual(sizeOf(pathOf(`../../docs/${name}`)));
    }),
  );
}
