/** The terminal of another user, as after su, cannot be opened again in non-blocking mode. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { spawnSync } from "../helpers/child_process.ts";
import { runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const reason = missing(["python3"], { root: true });

/** Runs its arguments on a terminal that nobody reads. */
const stalledTerminal = `
import pty, subprocess, sys
reader, terminal = pty.openpty()
subprocess.run(sys.argv[1:], stdout=terminal, timeout=60)`;

test.skipIf(reason !== null)(`a stalled terminal of another user blocks no write${leftOut(reason)}`, () =>
  inTempDirectory(async (directory) => {
    const path = join(directory, "program.ts");
    writeFileSync(
      path,
      `import { writeSync } from "node:fs";
      import { nonBlockingWriter } from ${JSON.stringify(join(import.meta.dirname, "../../src/runtime/non_blocking.ts"))};
      process.setuid(65534);
      const write = nonBlockingWriter(1);
      const line = Buffer.from("x".repeat(2999) + "\\n");
      let written = 0;
      for (let count = 0; count < 1000; count++) written += write(line);
      writeSync(2, written < 1000 * line.length ? "the terminal is full" : "everything was written");
      process.kill(process.pid, "SIGKILL");`,
    );
    const { stderr } = spawnSync("python3", ["-c", stalledTerminal, ...runFile, path], { encoding: "utf8" });
    expect(stderr).toBe("the terminal is full");
  }),
);
