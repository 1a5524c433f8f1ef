/** Changes the contexts file, together with the certificate files of imported contexts, which are stored beside it. */
import { lchownSync, rmSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import type { Environment } from "../context.ts";
import { contextsFile, contextsVersion, readContexts } from "../../src/client/contexts.ts";
import type { ConnectionSettings, Contexts, SavedContext } from "../../src/client/contexts.ts";
import {
  createPrivateDirectory,
  type FileContent,
  ownerForFilesIn,
  replaceFiles,
  syncUserDirectory,
} from "../../src/lib/atomic_file.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { canonicalPath, isSameFile } from "../../src/lib/same_file.ts";
import { orNull, wrapWriteErrors } from "../../src/lib/system_errors.ts";
import { type DirectoryLocation, lockFilesIn } from "../../src/storage/mod.ts";

export interface ContextStore {
  readonly env: Environment;
  readonly runtime: DirectoryLocation["runtime"];
}

type TlsFields = Pick<ConnectionSettings, "ca" | "cert" | "key">;

export interface ContextsChange extends Contexts {
  /** The text of each imported file, by its path; undefined deletes the file. */
  readonly files?: ReadonlyMap<string, string | undefined>;
}

/**
 * Replaces the contexts with the result of `change`, and returns that result. Concurrent commands take turns. `change` may
 * run twice. Throws LOCAL_RESOURCE if the files cannot be written.
 */
export function changeContexts({ env, runtime }: ContextStore, change: (before: Contexts) => ContextsChange): Contexts {
  // A change that is rejected or has no effect needs no writable directory.
  const seen = readContexts(env);
  const planned = change(seen);
  if (planned.files === undefined && textOf(planned) === textOf(seen)) return planned;
  const path = pathOf(env);
  createDirectory(dirname(path));
  const lock = lockFilesIn({ runtime, directory: dirname(canonicalPath(path)) });
  try {
    const before = readContexts(env);
    const after = change(before);
    write(path, after);
    for (const [name, former] of before.contexts) {
      const unused = importedDirectories(env, name, former).filter((directory) => !isUsed(directory, after));
      for (const directory of unused) {
        rmSync(directory, { recursive: true, force: true });
        syncUserDirectory(dirname(directory)); // a power failure must not bring a private key back
      }
    }
    return after;
  } finally {
    lock.release();
  }
}

/** Adds or replaces a context. It becomes current if it is the first one, or if `use` is set. */
export function withSavedContext(before: Contexts, name: string, saved: SavedContext, { use = false } = {}): Contexts {
  const [ca, cert, key] = [saved.ca, saved.cert, saved.key].map((path) => path && resolve(path));
  const current = use || before.contexts.size === 0 ? name : before.current;
  return { current, contexts: new Map(before.contexts).set(name, { ...saved, ca, cert, key }) };
}

export function withoutContext({ current, contexts }: Contexts, name: string): Contexts {
  const others = new Map([...contexts].filter(([other]) => other !== name));
  return { current: current === name ? null : current, contexts: others };
}

/**
 * Adds or replaces a context whose `ca`, `cert` and `key` are PEM texts. The files go to the directory
 * `contexts/NAME`, or to `contexts/NAME+2` and so on if another context uses that directory.
 */
export function withImportedContext(
  before: Contexts,
  env: Environment,
  { name, ...imported }: SavedContext & { readonly name: string },
  { use }: { readonly use: boolean },
): ContextsChange {
  const others = withoutContext(before, name);
  const first = directoryOf(env, name);
  // The present files come first, because running clients reload them.
  const present = importedDirectories(env, name, before.contexts.get(name) ?? {});
  let directory = present.find((each) => !isUsed(each, others)) ?? first;
  for (let number = 2; isUsed(directory, others); number++) directory = `${first}+${number}`;
  const files = new Map<string, string | undefined>();
  const store = (fileName: string, text: string | undefined): string | undefined => {
    files.set(join(directory, fileName), text);
    return text === undefined ? undefined : join(directory, fileName);
  };
  const { ca, cert, key } = imported;
  const paths = { ca: store("ca.crt", ca), key: store("client.key", key), cert: store("client.crt", cert) };
  return { ...withSavedContext(before, name, { ...imported, ...paths }, { use }), files };
}

/** Whether `settings` use the files that were imported as the context `name`. */
export function usesImportedFiles(env: Environment, name: string, settings: TlsFields): boolean {
  return importedDirectories(env, name, settings).length > 0;
}

function write(path: string, { files = new Map(), ...contexts }: ContextsChange): void {
  const options = { isSecret: true, owner: ownerForFilesIn(dirname(path)) };
  const contents: FileContent[] = [];
  for (const [file, content] of files) {
    if (content === undefined) continue;
    createDirectory(dirname(dirname(file)), options.owner);
    createDirectory(dirname(file), options.owner);
    contents.push({ ...options, path: file, content });
  }
  replaceFiles([...contents, { ...options, path, content: textOf(contexts) }]);
  // A client would find an old CA next to its certificate.
  for (const [file, content] of files) if (content === undefined) rmSync(file, { force: true });
}

function textOf({ current, contexts }: Contexts): string {
  return `${JSON.stringify({ version: contextsVersion, current, contexts: Object.fromEntries(contexts) }, null, 2)}\n`;
}

function createDirectory(directory: string, owner?: FileContent["owner"]): void {
  const create = (): boolean => createPrivateDirectory(directory);
  const isNew = wrapWriteErrors(`to ${directory}`, create, "set XDG_CONFIG_HOME to a writable directory");
  if (isNew && owner !== undefined) orNull(() => lchownSync(directory, owner.uid, owner.gid));
}

function isUsed(directory: string, { contexts }: Contexts): boolean {
  return [...contexts.values()].flatMap(directoriesOf).some((each) => isSameFile(each, directory));
}

/** The directories of imports as the context `name` in which `settings` have a file. */
function importedDirectories(env: Environment, name: string, settings: TlsFields): readonly string[] {
  return directoriesOf(settings).flatMap((directory) => {
    const own = directoryOf(env, name) + (/\+\d+$/.exec(basename(directory))?.[0] ?? "");
    return isSameFile(directory, own) ? [own] : [];
  });
}

function directoriesOf({ ca, cert, key }: TlsFields): readonly string[] {
  return [ca, cert, key].flatMap((path) => (path === undefined ? [] : [dirname(path), dirname(canonicalPath(path))]));
}

/** The name is encoded, so that it is one path segment and stays distinct on file systems that ignore case. */
function directoryOf(env: Environment, name: string): string {
  const segment = name.replace(/^\.|^$|[^a-z0-9_.@-]/gu, (character) => `%${Buffer.from(character).toString("hex")}`);
  return join(dirname(pathOf(env)), "contexts", segment);
}

function pathOf(env: Environment): string {
  const path = contextsFile(env);
  if (path !== null) return path;
  throw new ProaError("LOCAL_RESOURCE", "Cannot save contexts: HOME and XDG_CONFIG_HOME are not set");
}
