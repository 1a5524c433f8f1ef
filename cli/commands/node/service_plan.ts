/** Derives the user and the sandbox of a service from what the node has recorded. The data directory is never moved. */
import { spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { combineStarts } from "../../config/remembered.ts";
import { sourcedSettings, valuesOf } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { warn } from "../../output/output.ts";
import type { ServicePlan } from "./unit.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isPipe } from "../../../src/lib/pipes.ts";
import { canonicalPath } from "../../../src/lib/same_file.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { completePaths } from "../../../src/net/tls/files.ts";
import { recordedPaths } from "../../../src/server/recorded_security.ts";
import { readStartRecord } from "../../../src/server/start_record.ts";
import { isEtcdMemberDirectory } from "../../../src/storage/mod.ts";

/** The directories whose contents the sandbox hides, except for the paths that the unit names. */
const hidden = /^\/(?:home|root|run\/user|tmp|var\/tmp)\//;

/** `data` is the real path of a directory that holds a node. Throws USAGE if the service could not repeat its last start. */
export async function planService(data: string, { runtime }: Context): Promise<ServicePlan> {
  const refuse = (reason: string, hint: string): ProaError =>
    new ProaError("USAGE", `Cannot install a service for ${data}: ${reason}`, { hint });
  const restart = `proa node start --existing --detach --data ${quoteWord(data)}`;
  const record = readStartRecord(data);
  if (record === null && isEtcdMemberDirectory(data))
    throw refuse("it belongs to proa etcd", "keep etcd's unit, and let it run proa etcd with the same flags");
  if (record === null)
    throw refuse("the node's settings are not recorded", `start the node once with all its flags: ${restart}`);
  if (record.insecure === true)
    throw refuse(
      "it was last started with --insecure",
      "if the node needs that flag, move it into a --config file as insecure = true; then restart the node with --existing",
    );
  const { sources } = await combineStarts({ typed: { existing: true }, env: {}, file: null }, data, record);
  const [stored, values] = [recordedPaths(data), valuesOf(sourcedSettings(sources))];
  const { cert = null, key = null, ca = null, clusterKeyFile, auditLog } = { ...stored, ...values };
  const config = typeof record.config === "string" ? resolve(data, record.config) : null;
  const isOutside = (path: string | null | undefined): path is string =>
    typeof path === "string" && !`${canonicalPath(path)}/`.startsWith(`${data}/`);
  const tls = completePaths({ cert, key, ca });
  const inputs = [config, clusterKeyFile, tls.cert, tls.key, tls.ca].filter(isOutside);
  const lost = inputs.find((path) => isPipe(path) || !existsSync(path));
  if (lost !== undefined)
    throw refuse(`the node reads ${lost}, which is not a file`, "restart the node with a file that stays in place");
  const backups = [record.backup_to].filter((path) => path?.startsWith("/")).filter(isOutside);
  const audit = [auditLog].filter(isOutside).filter((path) => !isPipe(path));
  const writable = [...audit.map((path) => dirname(path)), ...backups];
  const programFiles = runtime.self.filter((word) => word.startsWith("/"));
  if (record.backup_to?.startsWith("s3:") === true)
    warn("the service does not inherit variables; add those for S3 backups with: systemctl edit proa");
  for (const path of writable.filter((each) => !existsSync(each)))
    warn(`the service cannot create ${path}; create that directory for its user, and restart the service`);
  for (const path of [data, ...programFiles, ...inputs].filter((each) => /^\/(?:tmp|run|dev\/shm)\//.test(each)))
    warn(`${path} may not survive a reboot`);

  // Editors and renewals replace files, which a mount of the file itself would not show.
  const directories = inputs.flatMap((path) => [dirname(path), dirname(canonicalPath(path))]);
  const [executable = "", script] = programFiles;
  const readable = [executable, ...(script === undefined ? [] : [packageOf(script)]), ...directories];
  return {
    program: runtime.self,
    data,
    ...accountFor(data, { reads: [...readable, ...inputs], writes: [...writable, ...audit] }),
    readable: [...new Set(readable)].filter((path) => hidden.test(`${path}/`) && !writable.includes(path)),
    writable: [...new Set(writable)],
    hasPrivilegedPort: record.has_privileged_port === true,
    notifies: runtime.name !== "node",
  };
}

/** The name, ids and home directory of a user, by name or id; null if the system does not know the user. */
export function findUser(user: string): { name: string; uid: number; gid: number; home: string } | null {
  const { status, stdout } = spawnSync("getent", ["passwd", "--", user], { encoding: "utf8" });
  if (status !== 0) return null;
  const [name = "", , uid, gid, , home = ""] = stdout.split(":");
  return { name, uid: Number(uid), gid: Number(gid), home };
}

/** The owner of the directory. The user proa replaces root, unless it could not use the node's other files. */
function accountFor(
  data: string,
  { reads, writes }: Readonly<Record<"reads" | "writes", readonly string[]>>,
): Pick<ServicePlan, "user" | "group"> {
  const { uid, gid } = statSync(data);
  if (uid !== 0) {
    const name = findUser(String(uid))?.name;
    return name === undefined ? { user: String(uid), group: String(gid) } : { user: name, group: null };
  }
  const proa = findUser("proa");
  const allows = (path: string, bits: number): boolean => {
    const status = statSync(path, { throwIfNoEntry: false });
    if (status === undefined) return true;
    return ((status.mode >> (status.uid === proa?.uid ? 6 : status.gid === proa?.gid ? 3 : 0)) & bits) === bits;
  };
  const isReachable = (path: string): boolean =>
    path === "/" || hidden.test(path) || (allows(dirname(path), 1) && isReachable(dirname(path)));
  const denied =
    [data, ...reads, ...writes].find((path) => !isReachable(path)) ??
    reads.find((path) => !allows(path, 4)) ??
    writes.find((path) => !allows(path, 2));
  if (denied === undefined) return { user: "proa", group: null };
  warn(`the service runs as root, because the user proa could not use ${denied}`);
  return { user: "root", group: null };
}

/** The directory with the script and the packages that it imports, or the script itself if it is a bundle. */
function packageOf(script: string): string {
  const [installed] = /^.*?\/node_modules(?=\/)/.exec(script) ?? [];
  let clone = dirname(script);
  while (clone !== "/" && !existsSync(join(clone, "node_modules"))) clone = dirname(clone);
  return installed ?? (clone === "/" ? script : clone);
}
