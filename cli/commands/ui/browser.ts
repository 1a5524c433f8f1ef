/** Starts the user's browser. */
import { spawn } from "node:child_process";
import type { Environment } from "../../context.ts";

export function hasBrowser(env: Environment): boolean {
  return openerFor(env) !== null;
}

/** False if there is no browser. Without a display, the opener would start a text browser in this terminal. */
export function openInBrowser(url: string, env: Environment): Promise<boolean> {
  const opener = openerFor(env);
  if (opener === null) return Promise.resolve(false);
  const [program, ...args] = opener;
  const child = spawn(program, [...args, url], { stdio: "ignore", detached: true });
  child.unref();
  return new Promise((resolve) => {
    child.once("error", () => resolve(false));
    child.once("spawn", () => resolve(true));
  });
}

function openerFor(env: Environment): readonly [string, ...string[]] | null {
  if (process.platform === "darwin") return ["open"];
  if (process.platform === "win32") return ["rundll32", "url.dll,FileProtocolHandler"];
  const hasDisplay = Boolean(env["DISPLAY"] ?? env["WAYLAND_DISPLAY"] ?? env["BROWSER"]);
  return hasDisplay ? ["xdg-open"] : null;
}
