/** Node settings: the peer transport and TLS. */
import { option } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { choice, sizeBetween } from "../../parser/values.ts";
import { setting, optionalSetting } from "./setting.ts";

const transportKinds = ["tcp", "udp"] as const;
/** A smaller datagram would have no room for its overhead. */
const mtuMin = 512;
/** The largest UDP payload over IPv4. */
const mtuMax = 65_507;
const tlsModes = ["required", "both"] as const;
const clientCertModes = ["required", "optional"] as const;

export const networkSettings = {
  transport: setting({
    key: "transport.kind",
    shape: { kind: "choice", words: transportKinds },
    sample: "tcp",
    option: option("kind", choice(...transportKinds), "the peer transport, tcp or udp; must be the same on all nodes", {
      defaultText: "tcp",
    }),
    toml: (value) => value,
  }),
  mtu: optionalSetting({
    key: "transport.mtu",
    shape: { kind: "integer" },
    sample: 1200,
    option: option(
      "bytes",
      sizeBetween(mtuMin, mtuMax),
      "the largest datagram that --transport udp sends; 16384 to a peer on the same machine and 1200 to others unless given",
    ),
    toml: (value) => value,
  }),
  clusterKeyFile: optionalSetting({
    key: "transport.cluster_key_file",
    shape: { kind: "path" },
    sample: "./cluster.key",
    option: option(
      "file",
      pathText,
      "a file with the secret that all nodes share, such as one made by: openssl rand -hex 32 > cluster.key",
    ),
    toml: (value) => value,
  }),
  cert: optionalSetting({
    key: "tls.cert",
    shape: { kind: "path" },
    sample: "./tls/node-1.crt",
    option: option("file", pathText, "this node's certificate; enables TLS on all ports, see docs/operating/tls.md"),
    toml: (value) => value,
  }),
  key: optionalSetting({
    key: "tls.key",
    shape: { kind: "path" },
    sample: "./tls/node-1.key",
    option: option(
      "file",
      pathText,
      "the private key; defaults to the file next to the certificate, such as node-1.key for node-1.crt",
    ),
    toml: (value) => value,
  }),
  ca: optionalSetting({
    key: "tls.ca",
    shape: { kind: "path" },
    sample: "./tls/ca.crt",
    option: option(
      "file",
      pathText,
      "the CAs of node and client certificates; defaults to ca.crt next to the certificate",
    ),
    toml: (value) => value,
  }),
  tls: optionalSetting({
    key: "tls.mode",
    shape: { kind: "choice", words: tlsModes },
    sample: "required",
    option: option(
      "mode",
      choice(...tlsModes),
      "with --cert: required (the default), or both to also accept plaintext during a migration",
    ),
    toml: (value) => value,
  }),
  clientCerts: optionalSetting({
    key: "tls.client_certs",
    shape: { kind: "choice", words: clientCertModes },
    sample: "required",
    option: option(
      "need",
      choice(...clientCertModes),
      "whether clients need a certificate: required (the default with --cert) or optional (the default with --init or a token)",
    ),
    toml: (value) => value,
  }),
} as const;
