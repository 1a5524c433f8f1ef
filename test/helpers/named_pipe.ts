/** A named pipe whose reader is the test. */
import { closeSync, constants, existsSync, openSync, readSync } from "node:fs";
import { orNull } from "../../src/lib/system_errors.ts";
import { tryWrite } from "../../src/runtime/non_blocking.ts";
import { execFileSync } from "./child_process.ts";

export function openPipe(path: string) {
  if (!existsSync(path)) execFileSync("mkfifo", [path]);
  const descriptor = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  const buffer = Buffer.alloc(65_536);
  let text = "";
  return {
    /** Fills the pipe with empty lines. */
    fill(): void {
      for (const size of [4096, 1]) while (tryWrite(descriptor, Buffer.alloc(size, "\n")) > 0);
    },
    /** Reads once, and returns all text so far. */
    read: (): string => (text += buffer.toString("utf8", 0, orNull(() => readSync(descriptor, buffer), "EAGAIN") ?? 0)),
    [Symbol.dispose]: () => closeSync(descriptor),
  };
}
