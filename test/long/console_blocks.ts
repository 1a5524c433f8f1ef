/** Reads the `console` blocks of the manual, whose prompts name the host of each command. */

export interface Step {
  /** Undefined for the prompt `$`, which is the reader's own machine. */
  readonly host: string | undefined;
  readonly line: string;
  /** The output that the page shows. */
  readonly shown: string;
}

export function consoleBlocks(markdown: string): readonly string[] {
  return [...markdown.matchAll(/```console\n([^]*?)```/g)].map(([, block = ""]) => block);
}

/** A line that begins with `> ` continues its command. */
export function stepsOf(blocks: readonly string[]): readonly Step[] {
  const steps = blocks.join("").matchAll(/^(host-.)?\$ (.*(?:\n> .*)*)\n((?:(?!(?:host-.)?\$ ).*\n)*)/gm);
  return [...steps].map(([, host, line = "", shown = ""]) => ({ host, line: line.replaceAll("\n> ", "\n"), shown }));
}

/** The parts of `ssh HOST REMOTE | LOCAL`, which the tests run without an SSH server; null for other lines. */
export function sshPipeOf(line: string): { host: string; remote: string; local: string } | null {
  const [, host, remote = "", local = ""] = /^ssh (\S+) (.*) \| (.*)/.exec(line) ?? [];
  return host === undefined ? null : { host, remote, local };
}
