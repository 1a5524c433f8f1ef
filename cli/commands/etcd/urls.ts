/** Translates etcd's URL flags into addresses. */
import { isLoopbackName, parseHost } from "../../../src/lib/hosts.ts";
import { addressOfUrl } from "../../../src/lib/member_url.ts";
import { formatHostPort, type HostPort } from "../../../src/api/server_list.ts";
import type { EtcdListenAddress } from "../../../src/server/settings.ts";
import { InvalidValueError } from "../../parser/command.ts";
import { type EtcdFlags, etcdUsageError } from "./flags.ts";

export interface MemberUrl extends HostPort {
  readonly text: string;
  readonly isSecure: boolean;
}

export function memberUrl(text: string): MemberUrl {
  if (/^unixs?:/.test(text)) throw new InvalidValueError("Unix sockets are not supported");
  const { name, port = null } = parseHost(addressOfUrl(text.replace("//:", "//0.0.0.0:")) ?? "") ?? {};
  if (name === undefined || port === null) throw new InvalidValueError("expected a URL such as https://10.0.0.1:2379");
  return { text: text.replace(/\/$/, ""), host: name, port, isSecure: text.startsWith("https:") };
}

export const defaultPeerUrl = memberUrl("http://localhost:2380");
export const defaultClientUrl = memberUrl("http://localhost:2379");

/** The client listeners, then the metrics listeners. An address that is listed with both schemes serves both. */
export function listenersOf(flags: EtcdFlags): readonly EtcdListenAddress[] {
  const clients = flags.list("listen-client-urls", memberUrl);
  const listeners = (urls: readonly MemberUrl[], serves: EtcdListenAddress["serves"]): readonly EtcdListenAddress[] => {
    const byAddress = new Map<string, EtcdListenAddress>();
    for (const url of urls) {
      const address = bindAddress(url, flags);
      const { http = false, https = false } = byAddress.get(formatHostPort(address)) ?? {};
      const schemes = { http: http || !url.isSecure, https: https || url.isSecure };
      byAddress.set(formatHostPort(address), { ...address, ...schemes, serves });
    }
    return [...byAddress.values()];
  };
  return [
    ...listeners(clients.length > 0 ? clients : [defaultClientUrl], "all"),
    ...listeners(flags.list("listen-client-http-urls", memberUrl), "http"),
    ...listeners(flags.list("listen-metrics-urls", memberUrl), "metrics"),
  ];
}

/** Peers connect only to the first advertised URL, so the node listens on the URL that matches it best. */
export function peerListenerOf(flags: EtcdFlags): MemberUrl {
  const [advertised] = flags.list("initial-advertise-peer-urls", memberUrl);
  const score = ({ host, port }: MemberUrl): number =>
    4 * Number(port === advertised?.port) + 2 * Number(host === advertised?.host) + Number(!isLoopbackName(host));
  const urls = flags.list("listen-peer-urls", memberUrl).toSorted((a, b) => score(b) - score(a));
  const [best = defaultPeerUrl] = urls;
  if (urls.length > 1) flags.notes.push(`of --listen-peer-urls, only ${best.text} is used`);
  if (advertised?.isSecure === true && !best.isSecure)
    throw etcdUsageError(`The peer URL ${advertised.text} uses TLS, but the listener ${best.text} does not`);
  return { ...best, ...bindAddress(best, flags) };
}

/** Go binds `localhost` to IPv4, and `0.0.0.0` to IPv6 as well. */
function bindAddress({ host, port }: HostPort, flags: EtcdFlags): HostPort {
  if (host === "localhost") return { host: "127.0.0.1", port };
  const usesIpv6 = ["advertise-client-urls", "initial-advertise-peer-urls"].some(
    (name) => flags.text(name)?.includes("[") === true,
  );
  return { host: host === "0.0.0.0" && usesIpv6 ? "::" : host, port };
}
