/** The environment variable of a key, for `proa run` and for an export as `.env`. */

/** `DB_HOST` for `db/host`, the key without its prefix. Empty if no name is left. */
export function variableNameOf(name: string, { envPrefix = "", keepCase = false } = {}): string {
  const words = name.replace(/^\//, "").replace(/\W/gu, "_");
  return words === "" ? "" : (envPrefix + (keepCase ? words : words.toUpperCase())).replace(/^\d/, "_$&");
}

/** Variables that select the code to run, or that the shell resets. A key such as app/path must not set one by accident. */
const reservedVariables = /^(?:PATH|PWD|IFS|BASH_ENV|LD_(?:PRELOAD|LIBRARY_PATH|AUDIT)|DYLD_\w+)$/;

/** A variable of proa is reserved too, because it could send the program's own commands to another space or cluster. */
export function isReservedVariable(name: string, envPrefix = ""): boolean {
  return (name.startsWith("PROA_") && !envPrefix.startsWith("PROA_")) || reservedVariables.test(name);
}
