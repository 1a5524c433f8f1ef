/** Decides where the etcd API listens, and with which certificates. */
import { assert } from "../lib/assert.ts";
import type { Logger } from "../lib/logger.ts";
import type { EtcdListener } from "../protocols/etcd/mod.ts";
import type { SecureNode } from "./secure_node.ts";
import type { NodeSettings } from "./settings.ts";

const listening = { answersPlain: true, protocols: ["h2", "http/1.1"] };

/** Empty for a node without the etcd API. By default the API has the host and the certificates of the service port. */
export async function etcdListenersOf(
  { etcdPort = null, etcdListeners }: NodeSettings,
  { hostname, secure }: { readonly hostname: string; readonly secure: SecureNode | null },
  logger: Logger,
): Promise<readonly EtcdListener[]> {
  if (etcdListeners === undefined) {
    if (etcdPort === null) return [];
    const tls = secure === null ? null : { ...secure.service, listen: secure.tls.listener(listening) };
    return [{ hostname, port: etcdPort, tls }];
  }
  const { addresses, tls: settings } = etcdListeners;
  const tls =
    settings === null ? null : new (await import("../net/tls/node_tls.ts")).NodeTls(settings, logger, () => false);
  const needsCertificate = settings?.clientCertificates === "required";
  return addresses.map(({ host, port, serves, http, https }) => {
    if (!https) return { hostname: host, port, serves };
    assert(tls !== null, "an https listener has no certificate");
    return {
      hostname: host,
      port,
      serves,
      tls: { listen: tls.listener(listening), acceptsPlain: http, needsCertificate },
    };
  });
}
