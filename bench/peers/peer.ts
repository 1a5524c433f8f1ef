/** What proa is compared with: other stores on this machine, loaded with their own clients. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { settingsOfNodes } from "../../src/runtime/bun_settings.ts";
import { residentBytes } from "../../test/helpers/resident_memory.ts";

/** Requests of one kind: so many callers on so many connections, each with one request at a time. */
export interface Work {
  readonly op: "put" | "get";
  readonly callers: number;
  readonly connections: number;
}

export interface Measured {
  readonly perSecond: number;
  /** Of one request: the median where the client tells it, else the mean. */
  readonly micros: number;
}

export interface Peer {
  readonly name: string;
  /** Null where its client cannot do that. */
  load(work: Work, seconds: number): Promise<Measured | null>;
  /** Of the largest node. */
  readonly residentBytes: number;
  stop(): Promise<void>;
}

/** What starts a build of proa with the settings that it chooses for the runtime: clusters of tests hand down those of this one. */
export function withOwnSettings(program: string): readonly string[] {
  return ["env", ...Object.keys(settingsOfNodes).flatMap((name) => ["-u", name]), program];
}

/** The processes of the nodes of a peer. */
export class PeerNodes {
  private readonly children: ChildProcess[] = [];

  start(program: string, args: readonly string[], cwd: string): void {
    this.children.push(spawn(program, args, { cwd, stdio: "ignore" }));
  }

  get pids(): readonly number[] {
    return this.children.map(({ pid = 0 }) => pid);
  }

  get residentBytes(): number {
    return Math.max(...this.pids.map(residentBytes));
  }

  async stop(): Promise<void> {
    for (const child of this.children.splice(0)) {
      if (child.exitCode !== null) continue;
      const ended = once(child, "exit");
      child.kill("SIGKILL");
      await ended;
    }
  }
}
