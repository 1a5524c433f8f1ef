/** Tells the space that a program has chosen from a space that its environment has selected for keys. */
import type { ConnectOptions } from "./calls.ts";

/** `connectFromEnv` adds this option. It is true unless the program has passed `space`. */
export const isSpaceInherited = Symbol("isSpaceInherited");

/** The space that `saveBackup` saves; null for the whole cluster. */
export function backupSpaceOf(options: ConnectOptions & { readonly [isSpaceInherited]?: boolean }): string | null {
  return options[isSpaceInherited] === true ? null : (options.space ?? null);
}
