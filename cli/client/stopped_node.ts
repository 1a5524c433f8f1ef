/** The hint for default endpoints that do not respond on a host with a node, where a demo would take that node's port. */
import type { Environment } from "../context.ts";
import { demoServices } from "../../src/demo/demo_services.ts";
import { defaultDataDirectory } from "../../src/host/state_paths.ts";
import { restartCommand } from "../../src/host/node_process.ts";
import { hasService } from "../../src/host/service_unit.ts";
import { orNull } from "../../src/lib/system_errors.ts";
import { hasIdentity } from "../../src/storage/mod.ts";

/** Null if this host has neither a service nor a node in the default directory, or if a demo supplies the endpoints. */
export function stoppedNodeHint(env: Environment): string | null {
  const hint = (command: string): string =>
    `specify the client ports with --endpoints host:port,…, or start this host's node with: ${command}`;
  if (demoServices(env) !== null) return null;
  if (hasService()) return hint("systemctl start proa");
  const data = env["PROA_DATA"] || defaultDataDirectory(env);
  return data !== null && orNull(() => hasIdentity(data)) === true ? hint(restartCommand(data)) : null;
}
