/** Describes this process to the other clients of a lock. */
import { hostname, userInfo } from "node:os";
import { basename } from "node:path";
import process from "node:process";

export interface ProcessIdentity {
  /** This and the following fields are null if the system does not report them. */
  readonly host: string | null;
  readonly user: string | null;
  /** The file name of the script or executable. */
  readonly command: string | null;
  readonly pid: number;
}

declare const Deno:
  | { readonly permissions: { querySync(permission: { name: "sys" }): { readonly state: string } } }
  | undefined;

let identity: ProcessIdentity | undefined;
let user: string | null | undefined;

/** Never throws, and never makes Deno prompt for a permission. */
export function processIdentity(): ProcessIdentity {
  const isPermitted = typeof Deno === "undefined" || Deno.permissions.querySync({ name: "sys" }).state === "granted";
  const ask = (read: () => string): string | null => {
    try {
      return (isPermitted && read()) || null;
    } catch {
      return null; // in a container, the user id may have no name
    }
  };
  return (identity ??= {
    host: ask(hostname),
    // Every command reads the host name, and the user may take a request to a directory service.
    get user() {
      return (user ??= ask(userName));
    },
    command: ask(() => basename(process.argv[1] ?? "")),
    pid: process.pid,
  });
}

/** Bun takes the name from the variable USER, which cron and containers do not set. */
function userName(): string {
  const { username, uid } = userInfo();
  if (username !== "unknown") return username;
  return uid === 0 ? "root" : (process.env["LOGNAME"] ?? String(uid));
}
