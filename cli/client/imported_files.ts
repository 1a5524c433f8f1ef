/** The certificate files of imported contexts. Each context has a directory beside the contexts file. */
import { mkdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Environment } from "../context.ts";
import { contextsFile, readContexts, type ConnectionSettings } from "../../src/client/contexts.ts";
import { AtomicFile } from "../../src/host/atomic_file.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { canonicalPath, isSameFile } from "../../src/lib/same_file.ts";

type TlsFields = Pick<ConnectionSettings, "ca" | "cert" | "key">;

/** Stores the PEM texts of the context `name` with mode 0600, and returns their paths. */
export function writeImportedFiles(env: Environment, name: string, texts: TlsFields): TlsFields {
  const directory = directoryOf(env, name);
  const write = (fileName: string, text: string | undefined): string | undefined => {
    const path = join(directory, fileName);
    if (text === undefined) {
      rmSync(path, { force: true }); // a client would find an old CA next to its certificate
      return undefined;
    }
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const file = new AtomicFile(path);
    file.append(Buffer.from(text));
    file.commit();
    return path;
  };
  return { ca: write("ca.crt", texts.ca), key: write("client.key", texts.key), cert: write("client.crt", texts.cert) };
}

/** Whether `settings` use the files that were imported as the context `name`. */
export function usesImportedFiles(env: Environment, name: string, { ca, cert, key }: TlsFields): boolean {
  return [ca, cert, key].some(
    (path) =>
      path !== undefined &&
      [path, canonicalPath(path)].some((file) => isSameFile(dirname(file), directoryOf(env, name))),
  );
}

/** Deletes the files that were imported as the context `name`, unless a context uses them. */
export function removeImportedFiles(env: Environment, name: string, former: TlsFields): void {
  if (!usesImportedFiles(env, name, former)) return;
  if ([...readContexts(env).contexts.values()].some((saved) => usesImportedFiles(env, name, saved))) return;
  rmSync(directoryOf(env, name), { recursive: true, force: true });
}

/** The name is encoded, so that it is one path segment and stays distinct on file systems that ignore case. */
function directoryOf(env: Environment, name: string): string {
  const file = contextsFile(env);
  if (file === null)
    throw new ProaError("LOCAL_RESOURCE", "Cannot save contexts: HOME and XDG_CONFIG_HOME are not set");
  const segment = name.replace(/^\.|^$|[^a-z0-9_.@-]/gu, (character) => `%${Buffer.from(character).toString("hex")}`);
  return join(dirname(file), "contexts", segment);
}
