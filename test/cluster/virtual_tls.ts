/** Gives the ports of a virtual cluster the handshake of an operator's CA, whose certificates the test issues. */
import { Client } from "../../src/client/client.ts";
import type { ConnectOptions } from "../../src/client/calls.ts";
import type { ContextKeeper } from "../../src/client/context/keeper.ts";
import type { ClientMaterial } from "../../src/net/tls/credentials.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import type { Scene, VirtualNode } from "./virtual_cluster.ts";

export async function virtualTls({ world, cluster }: Scene) {
  const cryptography = new SimCryptography(() => world.wallTime());
  const ca = await cryptography.newAuthority("operator");
  const processOf = (node: VirtualNode) => world.wholeNodeOf(node).process;
  const acceptClient = (material: ClientMaterial, address: string) => {
    const certificate = cryptography.verify(material, ca.cert);
    return certificate && { address, isEncrypted: true, certificate, certificateError: null };
  };
  for (const node of cluster.nodes) Object.assign(processOf(node), { tls: { acceptClient } });
  return {
    processOf,
    /** With `hosts`, the certificate is also valid for a server. */
    async issue(commonName: string, lifetimeMs: number, hosts?: readonly string[]): Promise<ClientMaterial> {
      const key = cryptography.newPrivateKey();
      const cert = await cryptography.signPublicKey(ca, cryptography.publicKeyOf(key), {
        kind: hosts === undefined ? "client" : "node",
        subject: { commonName, ...(hosts && { hosts }) },
        validity: { from: new Date(0), until: new Date(world.wallTime() + lifetimeMs) },
      });
      return { ca: ca.cert, cert, key };
    },
    /** A client whose certificate files contain what `material` returns. */
    connect(material: () => ClientMaterial, options: ConnectOptions = {}, keeper?: ContextKeeper): Client {
      const security = { materialFor: material, explain: () => Promise.resolve(null) };
      const endpoints = cluster.nodes.map(({ endpoint }) => endpoint);
      const { platform } = world.newClient(`client ${world.clients.length}`);
      const authentication = { security, authorization: null, clusterId: undefined, keeper };
      return new Client({ endpoints, timeoutMs: 20_000, ...options }, platform, undefined, authentication);
    },
  };
}
