/** Gives a saved context its keeper. Every command loads this file, so the code that writes is loaded on first use. */
import { accessSync, constants, existsSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import process from "node:process";
import { unlessFailed } from "../../lib/errors.ts";
import { canonicalPath } from "../../lib/files/same_file.ts";
import { hasCode, orNull, succeeds } from "../../lib/system_errors.ts";
import { ClientFiles } from "../../net/tls/client_files.ts";
import type { ClientMaterial, TlsPaths } from "../../net/tls/credentials.ts";
import { completePaths, fingerprintFiles, readMaterial } from "../../net/tls/files.ts";
import { isPermitted, mayReadUserIds } from "../../runtime/permissions.ts";
import { systemPlatform } from "../../runtime/platform.ts";
import {
  contextDirectory,
  contextsFile,
  type KeptContext,
  readContexts,
  readContextState,
  type Variables,
  withChangedFiles,
} from "../contexts.ts";
import type { Authentication } from "../credentials.ts";
import { ContextKeeper, isSuccessor, type KeeperOptions } from "./keeper.ts";
import { shortHash } from "./state.ts";
import type { CertificateFacts, ContextChange, ContextStorage, StoredContext } from "./storage.ts";

/**
 * `given` with a keeper, and with certificate files that follow the context. A process that cannot write the context gets
 * no keeper. Unchanged if a node maintains the context.
 */
export function withKeeper(
  given: Authentication,
  { name, hasOwnEndpoints }: KeptContext,
  { env, ...options }: { readonly env: Variables } & Pick<KeeperOptions, "trace">,
): Authentication {
  const file = contextsFile(env);
  if (file === null) return given;
  const storage = new ContextFiles(env, file, name);
  const stored = storage.read();
  const paths = stored?.paths;
  if (stored === null || paths === undefined || isHostCertificate(paths.cert)) return given;
  const hasFiles = (paths.ca ?? paths.cert) !== null;
  if (!canWrite(file, contextDirectory(file, name)))
    return hasFiles ? { ...given, security: followedFiles(storage, stored, paths) } : given;
  const security = hasFiles ? new ClientFiles(() => keeper.context?.paths ?? paths) : given.security;
  const { authorization } = given;
  const keeper: ContextKeeper = new ContextKeeper({
    ...options,
    storage,
    platform: systemPlatform,
    security,
    authorization,
    hasOwnEndpoints,
  });
  return { ...given, security, keeper };
}

/** Another process may renew the context into other files. A rotation then counts the whole machine as renewed. */
function followedFiles(storage: ContextStorage, latest: StoredContext, paths: TlsPaths): ClientFiles {
  return new ClientFiles(() => {
    const stored = storage.read();
    if (stored !== null && isSuccessor(stored, latest)) latest = stored;
    return latest.paths ?? paths;
  });
}

/** On Deno without --allow-sys, only the first write shows that a directory is read-only. It precedes the first request. */
function canWrite(file: string, directory: string): boolean {
  const isAllowed = (path: string): boolean =>
    isPermitted({ name: "read", path }) && isPermitted({ name: "write", path });
  if (!isAllowed(dirname(file))) return false;
  const target = canonicalPath(file);
  if (!isAllowed(dirname(target))) return false;
  const paths = [target, dirname(target), existsSync(directory) ? directory : dirname(file)];
  return !mayReadUserIds() || paths.every((path) => succeeds(() => accessSync(path, constants.W_OK)));
}

/** Whether `path` is the certificate of root in a directory `pki`. Its node renews it, and updates the context that uses it. */
export function isHostCertificate(path: string | null): boolean {
  const member = path !== null && basename(path) === "root.crt" ? join(dirname(path), "member.json") : null;
  return member !== null && isPermitted({ name: "read", path: member }) && existsSync(member);
}

/** A process in another container seems to have ended, which only costs a second request. */
function hasEnded(id: number): boolean {
  try {
    if (isPermitted({ name: "run" })) process.kill(id, 0);
    return false;
  } catch (error) {
    return hasCode(error, "ESRCH");
  }
}

class ContextFiles implements ContextStorage {
  readonly copyId: string;
  private readonly directory: string;
  readonly processes = { ownId: process.pid, hasEnded };
  private cached: { readonly fingerprint: string; readonly material: ClientMaterial } | null = null;

  constructor(
    private readonly env: Variables,
    file: string,
    private readonly name: string,
  ) {
    this.directory = contextDirectory(file, name);
    // The inode number tells apart the home directories of one host, even in containers that give them the same path.
    this.copyId = shortHash(`${orNull(() => statSync(dirname(file), { bigint: true }).ino) || file} ${name}`);
  }

  read(): StoredContext | null {
    // The state is written last. Read first, it never seems to describe a context that it does not.
    const state = readContextState({ env: this.env, name: this.name });
    const listed = unlessFailed(() => readContexts(this.env))?.contexts.get(this.name);
    if (listed === undefined) return null;
    const saved = withChangedFiles(listed, state);
    // Deno throws for a path outside its permissions.
    const paths = orNull(() =>
      completePaths({ ca: saved.ca ?? null, cert: saved.cert ?? null, key: saved.key ?? null }),
    );
    const material = paths && orNull(() => unlessFailed(() => this.materialIn(paths)));
    if (paths === null || material === null) return null;
    const { ca = null, cert = null, key = null } = material;
    // Format (0.7.0): an import wrote no state, so only the place of its files shows it.
    const place = saved.key ?? saved.ca;
    const isImported = place !== undefined && dirname(place).replace(/\+\d+$/, "") === this.directory;
    return { endpoints: saved.endpoints, ca, cert, key, paths, state, isImported };
  }

  async change(decide: (present: StoredContext) => ContextChange | null): Promise<boolean> {
    const { refreshContext } = await import("./store.ts");
    return refreshContext(this.env, this.name, () => {
      this.cached = null; // an inode number can be reused within one tick of the clock
      const present = this.read();
      const change = present && decide(present);
      return change && present.paths ? { ...change, paths: present.paths } : null;
    });
  }

  async inspect(pem: string): Promise<CertificateFacts> {
    const { certificateDetails, keyIdIn, parseCertificate } = await import("../../net/tls/inspect.ts");
    const certificate = parseCertificate(pem, "a certificate of the context");
    const { name, from, until } = certificateDetails(certificate);
    return { keyId: keyIdIn(certificate), name, validFrom: from.getTime(), expiresAt: until.getTime() };
  }

  private materialIn(paths: TlsPaths): ClientMaterial {
    const fingerprint = fingerprintFiles(paths);
    if (this.cached?.fingerprint !== fingerprint) this.cached = { fingerprint, material: readMaterial(paths) };
    return this.cached.material;
  }
}
