/** A node suggests the grant for the one request that it has denied. This widens that grant to the whole command. */
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";

/** Commands that read keys and then write them. */
const readsThenWrites = ["kv incr", "kv edit", "kv revert", "kv import"];
/** Commands that send one request for each of many keys. */
const writesManyKeys = ["kv import", "kv batch"];

/** Returns any other error unchanged. */
export function withGrantForCommand(
  error: unknown,
  path: readonly string[],
  options: Readonly<Record<string, unknown>>,
): unknown {
  if (!(error instanceof ProaError) || error.code !== "FORBIDDEN" || error.hint === undefined) return error;
  const command = path.join(" ");
  let { hint } = error;
  if (readsThenWrites.includes(command) && options["dryRun"] !== true)
    hint = hint.replaceAll(/(?<=proa role grant \S+ )(?:read|write)(?= )/g, "readwrite");
  if (writesManyKeys.includes(command)) {
    const singleKey = /(?<=proa role grant \S+ )\w+ (\w[\w@%+=:,./-]*|\/[\w@%+=:,./-]*)(?=$| &&| --space| --user)/g;
    hint = hint.replaceAll(singleKey, (grant, key: string) => {
      const { prefix = key.slice(0, key.lastIndexOf("/") + 1) } = options;
      return typeof prefix === "string" && prefix !== "" ? `readwrite --prefix ${quoteWord(prefix)}` : grant;
    });
  }
  return Object.assign(error, { hint });
}
