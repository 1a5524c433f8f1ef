/** Reuses the TLS context of a client on Node.js, which otherwise parses every trusted CA for each connection. */
import process from "node:process";
import type { ConnectionOptions, SecureContext } from "node:tls";
import type { ClientMaterial } from "../net/tls/credentials.ts";
import { onNode } from "../lib/on_node.ts";

const contexts = new WeakMap<ClientMaterial, SecureContext>();

/** The options of `node:tls` for a connection with `material`. Throws if the material is invalid. */
export function connectionOptions(material: ClientMaterial): ConnectionOptions {
  if (!onNode) return material;
  const secureContext = contexts.get(material) ?? process.getBuiltinModule("node:tls").createSecureContext(material);
  contexts.set(material, secureContext);
  return { ...material, secureContext };
}
