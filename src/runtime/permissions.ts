/** Lets optional features check a permission on Deno without a prompt or an error. */

type Permission = { readonly name: "env" | "read" } | { readonly name: "sys"; readonly kind: "ca" };

interface DenoPermissions {
  readonly permissions: { querySync(permission: Permission): { readonly state: string } };
}

/** Always true on Bun and Node.js. */
export function isPermitted(permission: Permission): boolean {
  const { Deno: deno } = globalThis as { readonly Deno?: DenoPermissions };
  return deno === undefined || deno.permissions.querySync(permission).state === "granted";
}
