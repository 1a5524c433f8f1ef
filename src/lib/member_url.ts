/** Parses the peer and client URLs of etcd members. */

/** The `host:port` of a member URL, or null if the URL is not `http[s]://host:port`. */
export function addressOfUrl(url: string): string | null {
  const [, address = null, port] = /^https?:\/\/((?:\[[\da-fA-F:.]+\]|[\w.-]{1,253}):(\d{1,5}))\/?$/.exec(url) ?? [];
  return Number(port) >= 1 && Number(port) <= 65_535 ? address : null;
}
