/**
 * Lets CommonJS dependencies load built-in modules inside a bundle in ES module format. esbuild replaces their `require`
 * with a stub that throws "Dynamic require is not supported" unless a global `require` exists.
 */
import process from "node:process";

/** The calls of {@link withBundledRequire} in flight that need the global. */
let users = 0;

/** Runs `load`, which may evaluate CommonJS modules. Only in such a bundle, `require` is a global until `load` ends. */
export async function withBundledRequire<T>(load: () => Promise<T>): Promise<T> {
  if (users === 0 && !isRequireStub()) return load();
  if (users++ === 0) Reflect.set(globalThis, "require", requireBuiltin);
  try {
    return await load();
  } finally {
    if (--users === 0) Reflect.deleteProperty(globalThis, "require");
  }
}

function isRequireStub(): boolean {
  if (typeof require !== "function") return false;
  try {
    require("node:events");
    return false;
  } catch {
    return true;
  }
}

/** Other modules are either in the bundle or optional. */
function requireBuiltin(name: string): object {
  // bun-ignore TS100064 the executable has a real `require`, and never calls this function
  const builtin = process.getBuiltinModule(name);
  if (builtin !== undefined) return builtin;
  throw Object.assign(new Error(`Cannot find module '${name}'`), { code: "MODULE_NOT_FOUND" });
}
