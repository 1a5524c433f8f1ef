/** `proa cert`: certificates for nodes and clients, and what they say. */
import { command, flag, option, optionOr, required, rest } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { integer, text } from "../../parser/values.ts";
import { parseServers } from "../../../src/local/server_list.ts";

/** Until when certificates may hold: authorities of operating systems end no later. */
const daysMax = 36_500;

const dir = optionOr("directory", pathText, "tls", "where the authority is, and certificates and keys are written");
const signing = {
  dir,
  ca: option("file", pathText, "the certificate of the authority that signs; ca.crt in the directory unless given"),
  caKey: option("file", pathText, "its private key; ca.key in the directory unless given"),
  days: optionOr(
    "number",
    integer(1, daysMax),
    "365",
    "for how many days the certificate holds, at most as long as its authority",
  ),
} as const;

const ca = command({
  path: ["cert", "ca"],
  summary: "Make an authority, which signs the certificates of a cluster",
  description:
    "Writes ca.crt, which every node and client needs, and ca.key, which only this command and its neighbours need: whoever has it can pass for any node and any user. " +
    "With --renew a new authority takes the place of the old one, whose certificate stays in ca.crt: give that file to all first, then make all certificates anew.",
  args: {},
  options: {
    dir,
    name: optionOr("name", text, "proa", "what the authority is called in the certificates that it signs"),
    days: optionOr("number", integer(1, daysMax), "3650", "for how many days it may sign, and be trusted"),
    renew: flag("put a new authority beside the one that is there"),
  },
  examples: [
    { command: "proa cert ca", does: "tls/ca.crt and tls/ca.key" },
    { command: "proa cert ca --renew", does: "before the old one expires" },
  ],
  run: async ({ options }, context) => (await import("./issue.ts")).makeAuthorityFiles(options, context),
});

const node = command({
  path: ["cert", "node"],
  summary: "Make certificates for nodes",
  description:
    "Each names the hosts by which other nodes and clients reach the node, and localhost. Give every node its own files and ca.crt, in one directory. Files that are there are replaced, " +
    "and nodes that use them notice by themselves.",
  args: { hosts: rest(text, "the host names and addresses of one node") },
  options: {
    ...signing,
    servers: option(
      "list",
      parseServers,
      "instead: all nodes, as proa node start takes them; one certificate for each",
    ),
    name: option(
      "name",
      text,
      "how the node and its files are called; node-1 for node 1 of --servers, else the first host",
    ),
  },
  examples: [
    {
      command: "proa cert node --servers '1,10.0.0.1:4001;2,10.0.0.2:4001;3,10.0.0.3:4001'",
      does: "tls/node-1.crt to tls/node-3.crt, and their keys",
    },
    { command: "proa cert node db4.example.org 10.0.0.4 --name node-4", does: "for a node that joins later" },
  ],
  run: async ({ args, options }, context) => (await import("./issue.ts")).makeNodeFiles(args.hosts, options, context),
});

const client = command({
  path: ["cert", "client"],
  summary: "Make a certificate for a client",
  description: "Its common name is the name of the user, where the cluster has users: see docs/operating/users.md.",
  args: { name: required(text, "the user or program that shows it") },
  options: signing,
  examples: [
    { command: "proa cert client ada", does: "tls/ada.crt and tls/ada.key" },
    {
      command: "proa kv get greeting --cert tls/ada.crt -e 10.0.0.1:5001",
      does: "use it; the key and the authority lie beside it",
    },
  ],
  run: async ({ args, options }, context) => (await import("./issue.ts")).makeClientFiles(args.name, options, context),
});

const show = command({
  path: ["cert", "show"],
  summary: "Say what certificates are for, and until when they hold",
  description:
    "Takes files, and endpoints of running nodes, whose certificates it asks for. Says what is wrong with one, and then exits with 8: when it has expired, when its key or its authority, " +
    "as --key and --ca name them or as they lie beside it, belong to another one.",
  args: { certificates: rest(text, "files, or endpoints as host:port") },
  options: {
    dir: optionOr("directory", pathText, "tls", "where all certificates are shown, if none is named"),
    ca: option("file", pathText, "the authorities that count"),
    key: option("file", pathText, "the private key that is to belong to the certificate"),
  },
  examples: [
    { command: "proa cert show", does: "all in the directory tls" },
    { command: "proa cert show 10.0.0.1:5001 --ca tls/ca.crt", does: "what a running node shows" },
  ],
  run: async ({ args, options }, context) =>
    (await import("./show.ts")).showCertificates(args.certificates, options, context),
});

export const certCommands = [ca, node, client, show] as const;
