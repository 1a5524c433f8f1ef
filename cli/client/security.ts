/**
 * Decides whether a command uses TLS: it does with certificate files, `https://` endpoints, or a demo that uses TLS.
 */
import { explicitEndpoints } from "./endpoints.ts";
import type { Context } from "../context.ts";
import { hasSecureScheme } from "../../src/api/endpoints.ts";
import { plainHttp, type Security } from "../../src/client/security.ts";
import { demoDirectory, demoTlsPaths } from "../../src/demo/paths.ts";
import type { TlsPaths } from "../../src/net/tls/credentials.ts";
import { demoServices, runningDemoServices } from "../../src/demo/demo_services.ts";

const noFiles: TlsPaths = { ca: null, cert: null, key: null };

/** The files that connections use; null for plain HTTP. */
export function tlsPathsOf(context: Pick<Context, "globals" | "env">): TlsPaths | null {
  const { globals, env } = context;
  if (globals.tls !== undefined) return globals.tls;
  const explicit = explicitEndpoints(context) ?? [];
  const demo = globals.endpoints === null ? demoServices(env) : runningDemoServices(env);
  const isDemo = demo?.isSecure === true && explicit.every((endpoint) => demo.endpoints.includes(endpoint));
  if (isDemo) return demoTlsPaths(demoDirectory(env) ?? "");
  return globals.endpoints?.some((endpoint) => hasSecureScheme(endpoint) === true) === true ? noFiles : null;
}

/** The TLS settings for the cluster that `context` selects. */
export async function securityOf(context: Pick<Context, "globals" | "env">): Promise<Security> {
  const paths = tlsPathsOf(context);
  if (paths === null) return plainHttp;
  const { ClientFiles } = await import("../../src/net/tls/client_files.ts");
  return new ClientFiles(paths);
}
