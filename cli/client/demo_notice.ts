/** Warns when a command goes to the demo although another server listens on a default port. */
import { defaultEndpoints } from "../../src/api/endpoints.ts";
import type { Context } from "../context.ts";
import { demoServices } from "../../src/demo/demo_services.ts";
import { loadVariablesCommand } from "../../src/lib/shell_quote.ts";

/** Loopback connects or refuses at once, unless a firewall drops the packet. */
const connectTimeoutMs = 200;

export async function warnOfShadowedNode({ globals, env, output }: Context): Promise<void> {
  const demo = globals.endpoints === null ? demoServices(env) : null;
  if (demo === null) return;
  for (const endpoint of defaultEndpoints) {
    if (demo.endpoints.includes(endpoint) || !(await isListening(endpoint))) continue;
    const choice = `select one with -e ${endpoint} or ${loadVariablesCommand("proa demo env")}`;
    output.note(`warning: using the demo at ${demo.endpoints[0] ?? ""}, not the server at ${endpoint}; ${choice}`);
    return;
  }
}

async function isListening(endpoint: string): Promise<boolean> {
  const { connect } = await import("node:net");
  const [host = "", port] = endpoint.split(":");
  const socket = connect({ host, port: Number(port), timeout: connectTimeoutMs });
  const event = await new Promise<string>((resolve) => {
    for (const name of ["connect", "error", "timeout"]) socket.once(name, resolve.bind(null, name));
  });
  socket.destroy();
  return event === "connect";
}
