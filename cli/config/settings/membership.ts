/** Node settings: identity, addresses and data directory. */
import { ProaError } from "../../../src/lib/errors.ts";
import { formatListenAddress, parseListenAddress } from "../../../src/api/listen_address.ts";
import {
  defaultPeerPort,
  formatServers,
  parseServers,
  servicePortOffset,
  withDefaultPort,
} from "../../../src/api/server_list.ts";
import { option } from "../../parser/command.ts";
import { pathText } from "../../parser/home_path.ts";
import { endpointList, idList, integer } from "../../parser/values.ts";
import { setting, optionalSetting, switchOption } from "./setting.ts";

const nodeIdMax = 0xffff_ffff;

export const membershipSettings = {
  id: setting({
    key: "id",
    shape: { kind: "integer" },
    sample: 1,
    isNeeded: true,
    option: option("number", integer(1, nodeIdMax), "the id of this node in the server list"),
    toml: (id) => id,
  }),
  servers: setting({
    key: "servers",
    shape: { kind: "list" },
    sample: ["1,127.0.0.1:4001", "2,127.0.0.1:4002", "3,127.0.0.1:4003"],
    isNeeded: true,
    option: option(
      "list",
      parseServers,
      "all nodes, as 'id,host:peer[,host:client];…'; the client port defaults to the peer port + 1000",
    ),
    toml: (servers) => servers.map((server) => formatServers([server])),
  }),
  members: setting({
    key: "members",
    shape: { kind: "list" },
    sample: "1,2,3",
    option: option(
      "ids",
      idList,
      "the initial voters in the server list, such as 1,2,3; default: all nodes except --learners",
    ),
    toml: (ids) => ids.join(","),
  }),
  learners: setting({
    key: "learners",
    shape: { kind: "list" },
    sample: "4,5",
    option: option("ids", idList, "the initial learners (non-voting nodes) in the server list, such as 4,5"),
    toml: (ids) => ids.join(","),
  }),
  join: setting({
    key: "join",
    shape: { kind: "list" },
    sample: "host-a",
    option: option(
      "list",
      (value) =>
        endpointList(value.replace(/[^,;\s]+/g, (host) => withDefaultPort(host, defaultPeerPort + servicePortOffset))),
      "join the cluster at these client addresses, host[:5001],…; a first start requires --token, or --id after proa cluster add",
    ),
    toml: (endpoints) => endpoints.join(","),
  }),
  listen: optionalSetting({
    key: "listen",
    shape: { kind: "text" },
    sample: "0.0.0.0:4001",
    option: option(
      "address",
      parseListenAddress,
      "the bind address for peers, if it differs from the server list: 0.0.0.0, 10.0.0.1:4001, [::]:4001",
    ),
    toml: formatListenAddress,
  }),
  listenClient: optionalSetting({
    key: "listen_client",
    shape: { kind: "text" },
    sample: "0.0.0.0:5001",
    option: option("address", parseListenAddress, "the bind address for clients: 0.0.0.0, 127.0.0.1:5001, [::]:5001"),
    toml: formatListenAddress,
  }),
  data: setting({
    key: "data",
    shape: { kind: "path" },
    sample: "./n1",
    isNeeded: true,
    option: option(
      "directory",
      pathText,
      "the data directory, created if missing; without --id and --servers it defaults to ~/.local/state/proa/node",
    ),
    toml: (value) => value,
  }),
  existing: optionalSetting({
    key: "existing",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("never create a cluster: fail on an empty data directory, unless --join is given"),
    toml: (value) => value,
  }),
  cluster: setting({
    key: "cluster",
    shape: { kind: "text" },
    sample: "proa",
    option: option("name", clusterName, "the name of the cluster: nodes with another name are refused", {
      defaultText: "proa",
    }),
    toml: (value) => value,
  }),
} as const;

/** Restricted because the name appears in the files and messages of all nodes. */
const clusterNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;

function clusterName(value: string): string {
  if (clusterNamePattern.test(value)) return value;
  throw new ProaError(
    "USAGE",
    `Cannot use the cluster name ${JSON.stringify(value)}: expected 1 to 63 letters, digits, dots, dashes or underscores`,
    {
      hint: "the name must begin with a letter or a digit",
    },
  );
}
