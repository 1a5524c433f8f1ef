/** A wine prefix with the Windows executable on drive C, and the other programs that tests run there. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Finished, run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { type Download, withDownload } from "./download.ts";
import type { Runner } from "./platforms.ts";
import { withWine } from "./wine.ts";

/** How long a test waits for one event under wine. */
export const waitMs = 120_000;

export class WindowsMachine {
  constructor(
    readonly proa: Download,
    private readonly runner: Runner,
  ) {}

  /** Where this system sees a path of drive C. */
  onC(path: string): string {
    return join(this.proa.directory, path);
  }

  /** The home directory, relative to drive C. */
  get profile(): string {
    return `users/${readdirSync(this.onC("users")).find((name) => name !== "Public")}`;
  }

  /** The text of a file, or "" if it does not exist. */
  read(path: string): string {
    return existsSync(this.onC(path)) ? readFileSync(this.onC(path), "utf8").replaceAll("\r", "") : "";
  }

  /** Writes the batch file `NAME.cmd`. */
  batch(name: string, ...lines: readonly string[]): void {
    writeFileSync(this.onC(`${name}.cmd`), ["@echo off", ...lines, ""].join("\r\n"));
  }

  /** Runs any Windows program. */
  run(words: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Finished> {
    const [program, ...before] = this.runner.command;
    const options = { cwd: this.proa.directory, env: { ...this.runner.env, ...env } };
    return run(program, [...before.slice(0, -1), ...words], options);
  }

  /** The output of a Windows program, which must succeed. */
  async command(...words: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.run(words);
    if (status !== 0) throw new Error(`${words.join(" ")} exited with ${status}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Builds the program `NAME.exe` from the source of a module for Bun. */
  async program(name: string, source: string): Promise<void> {
    writeFileSync(this.onC(`${name}.mjs`), source);
    const compile = { target: "bun-windows-x64", outfile: this.onC(`${name}.exe`) } as const;
    await Bun.build({ entrypoints: [this.onC(`${name}.mjs`)], compile });
  }

  /** The output of a module that Bun runs. */
  async script(source: string): Promise<string> {
    await this.program("script", source);
    const { stdout, stderr } = await this.run([String.raw`C:\script.exe`]);
    return (stdout + stderr).trim();
  }

  /** The ids of the processes of a program. */
  async processes(name: string): Promise<string[]> {
    const rows = [...(await this.command("tasklist")).matchAll(/^(\S+) +(\d+) /gm)];
    return rows.filter(([, image]) => image === name).map(([, , pid = ""]) => pid);
  }

  /** Waits for a process of a program that is not among the `known` ones. */
  startedProcess(name: string, known: readonly string[]): Promise<string> {
    const find = async (): Promise<string | null> =>
      (await this.processes(name)).find((pid) => !known.includes(pid)) ?? null;
    return until(`${name} runs`, find, waitMs);
  }
}

export function withWindows(body: (machine: WindowsMachine) => Promise<void>): Promise<void> {
  let runner: Runner;
  const prepare = (executable: string, directory: string): Runner => (runner = withWine(executable, directory));
  return withDownload({ download: "windows-x64", prepare }, (proa) => body(new WindowsMachine(proa, runner)));
}
