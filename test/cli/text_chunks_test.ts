/** The streamed input of commands. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { run } from "../helpers/run.ts";

test("stdin stays open after it has been read, so that no file or socket gets its descriptor", async () => {
  for (const afterChunk of ["continue", "break"]) {
    const program = `
      import { fstatSync } from "node:fs";
      import { readTextChunks } from "./cli/input/text_chunks.ts";
      const { ino } = fstatSync(0);
      for await (const chunk of readTextChunks("-")) ${afterChunk};
      process.once("beforeExit", () => console.log(fstatSync(0).ino === ino));`;
    const options = { cwd: join(import.meta.dirname, "../.."), stdin: "a: 1\n" };
    expect(await run(process.execPath, ["--eval", program], options)).toEqual({
      status: 0,
      stdout: "true\n",
      stderr: "",
    });
  }
});
