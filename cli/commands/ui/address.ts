/** Addresses of dashboards. */
import type { Security } from "../../../src/client/security.ts";
import type { LocalCluster } from "../../../src/demo/cluster.ts";
import { ensureSecret } from "../../../src/demo/fault_files.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

/** The dashboard opens on `space`, if one is given. */
export async function dashboardUrl(
  service: string,
  { security, space }: { readonly security: Security; readonly space: string | null },
): Promise<string> {
  const isSecure = (await security.materialFor(service)) !== null;
  return `${isSecure ? "https" : "http"}://${service}/${spaceQuery(space)}`;
}

/** The query that opens the dashboard on `space`. */
export function spaceQuery(space: string | null): string {
  return space === null || space === defaultSpace ? "" : `?space=${encodeURIComponent(space)}`;
}

/**
 * Includes the secret that lets the page control the demo. The browser never sends the fragment after # in a request.
 */
export async function demoDashboardUrl(
  { layout, security }: LocalCluster,
  service: string,
  space: string | null = null,
): Promise<string> {
  return `${await dashboardUrl(service, { security, space })}#${ensureSecret(layout.faultsDirectory)}`;
}
