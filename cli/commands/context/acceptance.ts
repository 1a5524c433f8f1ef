/** Tries the TLS settings that an export is about to write. */
import { endpointsOf } from "../../client/endpoints.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";
import { HttpClient } from "../../../src/client/http/client.ts";
import { nodeTimeoutMsMax } from "../../../src/client/retry.ts";
import type { Security } from "../../../src/client/security.ts";

/** Whether an endpoint of this command serves its user over a connection with `security`. */
export async function isAccepted(security: Security, context: Context): Promise<boolean> {
  const endpoints = endpointsOf(context);
  const deadline = performance.now() + timeoutMsDefault;
  const client = new HttpClient({ ...context.authentication, endpoints, deadline, security });
  const probes = (await client.resolve()).map((endpoint) =>
    client.tryCall(endpoint, "GET /v1/auth", {}, nodeTimeoutMsMax),
  );
  return (await Promise.all(probes)).some((response) => response !== null);
}
