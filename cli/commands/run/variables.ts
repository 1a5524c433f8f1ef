/** Maps keys to environment variables. */
import { escapeBytes } from "../../output/escape.ts";
import { variableBytesMax } from "../../process/handler_processes.ts";
import { utf8Text } from "../../../src/client/keys/key_text.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export interface Naming {
  readonly envPrefix: string | undefined;
  readonly keepCase: boolean;
}

/** Variables that select the code to run, or that the shell resets. A key such as app/path must not set one by accident. */
const reserved = /^(?:PATH|PWD|IFS|BASH_ENV|LD_(?:PRELOAD|LIBRARY_PATH|AUDIT)|DYLD_\w+)$/;

/** Throws USAGE, naming a key that cannot be a variable. */
export function variablesOf(
  items: readonly KeyValue[],
  prefix: string,
  { envPrefix = "", keepCase }: Naming,
): ReadonlyMap<string, string> {
  const variables = new Map<string, string>();
  const keys = new Map<string, Uint8Array>();
  for (const { key, value } of items) {
    const invalid = (reason: string): ProaError =>
      new ProaError("USAGE", `Cannot pass ${escapeBytes(key)} as a variable: ${reason}`);
    if (value.length === 0 && key.at(-1) === 0x2f) continue; // a directory marker
    const words = Buffer.from(key).toString().slice(prefix.length).replace(/^\//, "").replace(/\W/gu, "_");
    if (words === "") throw invalid("no name is left without the prefix");
    const name = (envPrefix + (keepCase ? words : words.toUpperCase())).replace(/^\d/, "_$&");
    if (reserved.test(name)) throw invalid(`${name} is reserved; rename the key, or use --env-prefix`);
    const other = keys.get(name);
    if (other !== undefined) throw invalid(`${escapeBytes(other)} also gives ${name}`);
    if (name.length + value.length > variableBytesMax)
      throw invalid(`a variable has at most ${variableBytesMax} bytes`);
    const text = utf8Text(value);
    if (text === null || text.includes("\0")) throw invalid("its value is not text");
    keys.set(name, key);
    variables.set(name, text);
  }
  return variables;
}
