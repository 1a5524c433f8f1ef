/** What Deno's sandbox allows. A call without its permission would prompt at a terminal, and throw elsewhere. */

type Permission =
  | { readonly name: "run" }
  | { readonly name: "sys"; readonly kind: "uid" | "gid" }
  | { readonly name: "read" | "write"; readonly path: string };

declare const Deno:
  | { readonly permissions: { querySync(permission: Permission): { readonly state: string } } }
  | undefined;

/** Always true on Bun and Node.js. Never prompts. */
export function isPermitted(permission: Permission): boolean {
  return typeof Deno === "undefined" || Deno.permissions.querySync(permission).state === "granted";
}

/** Whether `process.getuid` and `accessSync` may be called, which both read the ids of the user. */
export function mayReadUserIds(): boolean {
  return isPermitted({ name: "sys", kind: "uid" }) && isPermitted({ name: "sys", kind: "gid" });
}
