/** The features of Linux that output uses where the runtime permits them: /proc and the C library. */
import process from "node:process";
import { onNode } from "../lib/on_node.ts";
import { openSocketFunctions as openOnBun } from "./bun_sockets.ts";
import { openSocketFunctions as openOnDeno } from "./deno_sockets.ts";
import type { SocketFunctions } from "./unix_datagram.ts";

declare const Deno: { permissions: { querySync(permission: { name: "ffi" }): { readonly state: string } } };

/** Without the permission, Deno would prompt for /proc and for the C library. */
export function mayUseLinux(): boolean {
  if (process.platform !== "linux") return false;
  return !("Deno" in globalThis) || Deno.permissions.querySync({ name: "ffi" }).state === "granted";
}

/** Null on Node.js, outside Linux, and if the library cannot be loaded. */
export function openCLibrary(): SocketFunctions | null {
  if (onNode || !mayUseLinux()) return null;
  try {
    return "Deno" in globalThis ? openOnDeno() : openOnBun();
  } catch {
    return null; // a memory limit leaves no room for compiled code
  }
}
