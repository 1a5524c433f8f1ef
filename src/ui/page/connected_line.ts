/** Makes a printed command go to the cluster and the space that the page shows, whatever the context of the shell. Pure. */
import { quoteLine } from "../../lib/shell_quote.ts";

export interface Connection {
  /** The flags that select the cluster and the user. */
  readonly flags: readonly string[];
  /** Whether there are spaces besides `default`, one of which the shell may select. */
  readonly hasSpaces: boolean;
}

/** The names of the commands that the page prints and that connect to a cluster. */
const clientCommand =
  /\bproa (?:(?:kv|leader|cluster|space|token|auth|user|role) [a-z-]+|backup (?:save|ls|status)|cert (?:ls|revoke|rotate)|node status|doctor|locks)\b/g;
const commandInSpace = /^proa (?:kv|leader|locks|cluster compact)\b/;

/** Adds the flags after the name of each command, because a finding of the doctor may continue with a sentence. */
export function connectedLine(line: string, { flags, hasSpaces }: Connection): string {
  // A key may look like a command or a flag, but is then quoted or follows `--`.
  const unquoted = line.replace(/'[^']*'|"[^"]*"|\\.| -- .*/gs, (quoted) => "_".repeat(quoted.length));
  if (unquoted.includes(" -e ")) return line;
  return line.replace(clientCommand, (name, at: number) => {
    if (!unquoted.startsWith(name, at)) return name;
    const needsSpace = hasSpaces && commandInSpace.test(name) && !unquoted.includes(" --space ");
    const added = [...flags, ...(needsSpace ? ["--space", "default"] : [])];
    return added.length === 0 ? name : `${name} ${quoteLine(added)}`;
  });
}
