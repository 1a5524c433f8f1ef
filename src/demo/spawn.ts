/** Starts a node as a process of its own, with its log in a file. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { withoutProaVariables } from "../host/run_proa.ts";
import { assert } from "../lib/assert.ts";

export interface SpawnOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** Where its stdout and stderr are appended. */
  readonly log: string;
  /** Whether the node notices the exit of this process, through a pipe on its stdin. */
  readonly attached: boolean;
  /** Variables to add to the inherited environment. */
  readonly env?: Readonly<Record<string, string>>;
}

/** A node that this process has started. */
export interface NodeChild {
  readonly pid: number;
  /** How it ended; null while it runs. */
  readonly end: ProcessEnd | null;
}

export interface ProcessEnd {
  readonly code: number | null;
  readonly signal: string | null;
}

/**
 * Starts the process in its own session, so that neither Ctrl-C nor a terminal hangup reaches it. Rejects if it cannot
 * be started.
 */
export async function spawnNode({ command, log, attached, env }: SpawnOptions): Promise<NodeChild> {
  const [program, ...programArguments] = command;
  assert(program !== undefined, "empty command");
  const output = openSync(log, "a", 0o600);
  try {
    const child = spawn(program, programArguments, {
      detached: true,
      stdio: [attached ? "pipe" : "ignore", output, output],
      env: { ...env, ...withoutProaVariables() },
    });
    let end: ProcessEnd | null = null;
    child.once("exit", (code, signal) => {
      end = { code, signal };
    });
    await once(child, "spawn");
    const { pid } = child;
    assert(pid !== undefined, "started process without an id");
    child.unref();
    child.stdin?.on("error", () => undefined); // the child has closed its end and is exiting
    return {
      pid,
      get end() {
        return end;
      },
    };
  } finally {
    closeSync(output);
  }
}
