/** Node settings for clusters that issue their own certificates. */
import { defaultPeerPort, formatHostPort, parseServers, withDefaultPort } from "../../../src/api/server_list.ts";
import { InvalidValueError, option } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { endpoint, list, durationBetween } from "../../parser/values.ts";
import { optionalSetting, switchOption } from "./setting.ts";
import type { Addresses } from "../../../src/server/settings.ts";
import { isWildcard } from "../../../src/lib/hosts.ts";
import { durationText } from "../../../src/lib/duration.ts";

export const provisioningSettings = {
  init: optionalSetting({
    key: "init",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("create a cluster with its own CA, TLS and users, and print a join token"),
    toml: (value) => value,
  }),
  advertise: optionalSetting({
    key: "advertise",
    shape: { kind: "text" },
    sample: "host-a",
    option: option(
      "address",
      advertisedAddresses,
      "where other hosts reach this node: host, host:4001 or host:4001,host:5001 (peer port, client port)",
    ),
    toml: ({ replicate, service }) => `${formatHostPort(replicate)},${formatHostPort(service)}`,
  }),
  tokenFile: optionalSetting({
    key: "token_file",
    shape: { kind: "path" },
    sample: "./join-token",
    option: option("file", pathText, "a file with the join token; read only at the first start"),
    toml: (value) => value,
  }),
  learner: optionalSetting({
    key: "learner",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("stay a learner after joining with a token"),
    toml: (value) => value,
  }),
  tlsSan: optionalSetting({
    key: "tls.san",
    shape: { kind: "list" },
    sample: "kv.example.org",
    option: option(
      "names",
      Object.assign((value: string) => list(",", hostName)(value.replaceAll(";", ",")), { separator: "," }),
      "additional names for the certificate that the cluster issues to this node, such as that of a load balancer",
    ),
    toml: (names) => names.join(","),
  }),
  certLifetime: optionalSetting({
    key: "tls.cert_lifetime",
    shape: { kind: "text" },
    sample: "365d",
    option: option(
      "duration",
      durationBetween(5000, 3650 * 86_400_000),
      "the lifetime of that certificate, 365d unless given; it is renewed after half of this time",
    ),
    toml: (ms) => durationText(ms),
  }),
  insecure: optionalSetting({
    key: "insecure",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption(
      "drop the security settings that the data directory remembers, and allow an unauthenticated peer port in a cluster with users",
    ),
    toml: (value) => value,
  }),
} as const;

function advertisedAddresses(value: string): Addresses {
  const [peer = "", ...rest] = value.split(",");
  const addresses = [withDefaultPort(peer, defaultPeerPort), ...rest].map(endpoint);
  const [server] = parseServers(`1,${addresses.join(",")}`);
  if (server === undefined || [server.replicate, server.service].some(({ host }) => isWildcard(host)))
    throw new InvalidValueError("expected an address that other hosts can reach; to bind all interfaces, use --listen");
  return { replicate: server.replicate, service: server.service };
}

function hostName(value: string): string {
  const name = value
    .trim()
    .toLowerCase()
    .replace(/^\[|\]$/g, "");
  if (/^(\*\.)?[\w.-]{1,253}$/.test(name) || URL.canParse(`http://[${name}]`)) return name;
  throw new InvalidValueError("expected host names or IP addresses without ports");
}
