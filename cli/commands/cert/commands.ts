/** The definitions of the `proa cert` commands, which issue, inspect and revoke certificates, and rotate a cluster's CA. */
import {
  command,
  flag,
  InvalidValueError,
  option,
  optionOr,
  type Parse,
  required,
  rest,
  yesFlag,
} from "../../parser/command.ts";
import { pathText } from "../../../src/host/home_path.ts";
import { text, integer, durationBetween } from "../../parser/values.ts";
import { parseServers } from "../../../src/api/server_list.ts";
import { dayMs } from "../../../src/lib/time/duration.ts";

/** The maximum validity of a certificate. No CA in a system trust store is valid for longer. */
const daysMax = 36_500;

const dir = optionOr("directory", pathText, "tls", "the directory with the CA, and for the new files");
const signing = {
  dir,
  ca: option("file", pathText, "the CA certificate; defaults to ca.crt in the directory"),
  caKey: option("file", pathText, "the CA's private key; defaults to ca.key in the directory"),
  days: optionOr("number", integer(1, daysMax), "365", "the lifetime in days, limited by that of the CA"),
} as const;

const ca = command({
  path: ["cert", "ca"],
  connects: false,
  summary: "Create a certificate authority (CA)",
  description:
    "Writes ca.crt, which all nodes and clients need, and ca.key, which can impersonate any node or user. With --renew, the old certificate stays in ca.crt: distribute that file first, then reissue all certificates.",
  options: {
    dir,
    name: optionOr("name", text, "proa", "the common name of the CA"),
    days: optionOr("number", integer(1, daysMax), "3650", "the lifetime in days"),
    renew: flag("replace the CA, and keep trusting the old one"),
  },
  examples: [
    { command: "proa cert ca", description: "tls/ca.crt and tls/ca.key" },
    { command: "proa cert ca --renew", description: "before the old one expires" },
  ],
});

const node = command({
  path: ["cert", "node"],
  connects: false,
  summary: "Issue node certificates",
  description:
    "Each certificate covers the node's host names and localhost. Copy a node's files and ca.crt into one directory on its host. Existing files are replaced, and running nodes reload them.",
  args: { hosts: rest(text, "the host names and addresses of one node") },
  options: {
    ...signing,
    servers: option("list", parseServers, "issue one certificate for each node in this server list"),
    name: option(
      "name",
      text,
      "the common name and file name; defaults to node-ID with --servers, otherwise the first host",
    ),
  },
  examples: [
    {
      command: "proa cert node --servers '1,10.0.0.1:4001;2,10.0.0.2:4001;3,10.0.0.3:4001'",
      description: "tls/node-1.crt to tls/node-3.crt, and their keys",
    },
    { command: "proa cert node db4.example.org 10.0.0.4 --name node-4", description: "for a node that joins later" },
  ],
});

const client = command({
  path: ["cert", "client"],
  connects: false,
  summary: "Issue a client certificate",
  description: "If authentication is enabled, the common name is the user name.",
  args: { name: required(text, "the user name") },
  options: signing,
  examples: [
    { command: "proa cert client ada", description: "tls/ada.crt and tls/ada.key" },
    {
      command: "proa kv get greeting --cert tls/ada.crt -e 10.0.0.1:5001",
      description: "the key and the CA are found next to the certificate",
    },
  ],
});

const show = command({
  path: ["cert", "show"],
  connects: false,
  readsConnection: ["context", "cert"],
  summary: "Show and verify certificates",
  description:
    "Takes files or endpoints of running nodes. Exits with 8 if a certificate has expired, does not match its key or CA, or would be refused in a TLS handshake.",
  args: { certificates: rest(text, "files, or endpoints as host:port") },
  options: {
    dir: optionOr("directory", pathText, "tls", "the directory to list if no certificate is named"),
    ca: option("file", pathText, "the trusted CAs"),
    key: option("file", pathText, "the private key to check against the certificate"),
  },
  examples: [
    { command: "proa cert show", description: "all certificates in the directory tls" },
    { command: "proa cert show 10.0.0.1:5001 --ca tls/ca.crt", description: "the certificate of a running node" },
  ],
});

const ls = command({
  path: ["cert", "ls"],
  readsOnly: true,
  summary: "List the client certificates that the cluster knows",
  description:
    "Lists the certificates from proa context export, those of root on the nodes' hosts, and all revoked certificates, until they expire. " +
    "Each line stands for a key, and shows its newest certificate and the machines that renew it. During a rotation, STATE shows which certificates hold the old CA. " +
    "A certificate that was signed offline, as by proa cert client, is valid without being listed.",
  examples: [{ command: "proa cert ls", description: "serial numbers, users, expiry times and machines" }],
});

const revoke = command({
  path: ["cert", "revoke"],
  summary: "Revoke a client certificate",
  description:
    "All nodes reject the certificate with its earlier and later renewals, also on open connections. Its user, and the user's password, tokens and other certificates stay valid, and a warning names them. " +
    "A certificate that proa cert ls does not list needs its file. A revocation cannot be undone.",
  args: {
    certificate: required(
      text,
      "a serial number from proa cert ls, a file with one client certificate, or a file from proa context export",
    ),
  },
  options: { yes: yesFlag },
  examples: [
    { command: "proa cert revoke 5C1E0A7B93D2F4468A01B7C3E95D2F10", description: "a serial number from proa cert ls" },
    { command: "proa cert revoke tls/ada.crt", description: "a certificate from proa cert client" },
  ],
});

/** The limit is that of the API. */
const overlap: Parse<number> = (value) => (value === "0" ? 0 : durationBetween(0, 3650 * dayMs)(value));

/** Accepts a fingerprint as proa or OpenSSL prints it. */
const fingerprintStart: Parse<string> = (value) => {
  const digits = value.toLowerCase().replace(/:|…$/g, "");
  if (/^[0-9a-f]{8,64}$/.test(digits)) return digits;
  throw new InvalidValueError("expected at least 8 hexadecimal digits of the fingerprint of a CA");
};

const rotate = command({
  path: ["cert", "rotate"],
  summary: "Replace the CA of a running cluster that was created with --init",
  description:
    "All nodes get new keys and certificates while they serve, and each client renews its certificate when it next connects. " +
    "The old CA ends by itself once each listed certificate has been renewed, revoked or has expired. Join tokens and access tokens end at the start, and passwords stay valid. A certificate counts as renewed once its contexts have renewed it, so a CI secret needs an export of its own. Unlisted clients need the new ca.crt, so --overlap is required if a user has a password. " +
    "The command names the clients that hold up the end, or waits for the end if there are none. During a rotation, it continues that rotation, and only --overlap changes a deadline. " +
    "After a rotation, it changes nothing and exits with 6, unless a member has left, the cluster was restored, or --replace names the CA. --timeout defaults to 1m.",
  options: {
    overlap: option(
      "duration",
      overlap,
      "end the old CA after this time instead, and lock out the clients that have not renewed; 0 ends it now",
    ),
    replace: option(
      "fingerprint",
      fingerprintStart,
      "the CA to end, by the start of its fingerprint; succeeds without a change if the last rotation has ended it",
    ),
    force: flag("end the old CA even if a minority of the nodes is down; they must be brought back by hand"),
    yes: yesFlag,
  },
  timeLimit: "step",
  examples: [
    { command: "proa cert rotate", description: "after a host was removed" },
    { command: "proa cert rotate --overlap 24h", description: "with a deadline" },
    {
      command: "proa cert rotate --replace 3f9a61c07be2d458 --overlap 0",
      description: "end this CA now, because its key has leaked",
    },
  ],
});

export const certCommands = [ca, node, client, show, ls, revoke, rotate] as const;
