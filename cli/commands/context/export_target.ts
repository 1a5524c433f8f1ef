/** Where `proa context export` writes. The target is opened first, so that a refused output costs no certificate. */
import { existsSync } from "node:fs";
import type { Context } from "../../context.ts";
import { out, stdoutReader } from "../../output/output.ts";
import { namesStdout, OutputStream } from "../../output/output_stream.ts";
import { requirePrivateOutput, restrictOutput } from "../../output/private_output.ts";
import { AtomicFile } from "../../../src/lib/files/atomic_file.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export interface ExportTarget extends Disposable {
  /** False for stdout, a pipe or a device. */
  readonly isFile: boolean;
  /** Throws LOCAL_RESOURCE unless the target has received all of `text`. */
  write(text: string): void;
}

/** Throws ALREADY_EXISTS, LOCAL_RESOURCE, and USAGE if other users could read a secret. */
export async function openTarget(
  path: string,
  { replace, isSecret }: { readonly replace: boolean; readonly isSecret: boolean },
  { output, deadline }: Context,
): Promise<ExportTarget> {
  const stream = namesStdout(path) ? null : await OutputStream.open(path, deadline, { isText: true });
  if (stream === null && !namesStdout(path)) return openFile(path, replace);
  if (isSecret) requirePrivateOutput("export credentials", output, stream?.descriptor);
  else restrictOutput(stream?.descriptor);
  return {
    isFile: false,
    write: (text) => (stream === null ? writeStdout(text) : stream.append(Buffer.from(text))),
    [Symbol.dispose]: () => stream?.close(),
  };
}

function openFile(path: string, replace: boolean): ExportTarget {
  if (!replace && existsSync(path))
    throw new ProaError("ALREADY_EXISTS", `The file ${path} already exists`, { hint: "--replace overwrites it" });
  const file = new AtomicFile(path, { isSecret: true });
  return {
    isFile: true,
    write(text) {
      file.append(text);
      file.commit();
    },
    [Symbol.dispose]: () => file.abort(),
  };
}

function writeStdout(text: string): void {
  const { onClosed } = stdoutReader;
  stdoutReader.onClosed = () => {
    throw new ProaError("LOCAL_RESOURCE", "Cannot write the output: its reader has closed the pipe");
  };
  try {
    out(text);
  } finally {
    stdoutReader.onClosed = onClosed;
  }
}
