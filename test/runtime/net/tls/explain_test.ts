/** Fetching the certificate of a slow server. */
import { expect, test } from "bun:test";
import type { AddressInfo } from "node:net";
import { createServer } from "node:tls";
import { certificateOf } from "../../../../src/net/tls/explain.ts";
import { withSlowProxy } from "../../../helpers/slow_proxy.ts";
import { localNode, TestAuthority } from "../../../net/tls/certificates.ts";

test("fetching a server certificate respects the caller's timeout", async () => {
  const material = await (await TestAuthority.make()).issue("node", localNode);
  const server = createServer({ ...material }, (socket) => socket.on("error", () => undefined));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await withSlowProxy((server.address() as AddressInfo).port, 1600, async (endpoint) => {
    await expect(certificateOf(endpoint, null, 20)).rejects.toThrow("no TLS server responds");
    expect((await certificateOf(endpoint, null, 30_000)).certificate.subject).toContain("node 1");
  }).finally(() => server.close());
});
