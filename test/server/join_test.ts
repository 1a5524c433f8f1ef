/** The information that a joining node gets from a running cluster, and the reasons for rejecting a join. */
import { expect, test } from "bun:test";
import { ProaError } from "../../src/lib/errors.ts";
import { writeIdentity } from "../../src/storage/identity.ts";
import {
  desertedEndpoint,
  foreignNode,
  ok,
  refusal,
  withServers,
  type ForeignServer,
} from "../client/foreign_server.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { startOptionsOf } from "../../src/server/library_options.ts";
import { joinCluster } from "../../src/server/join.ts";
import { enforceRecordedSecurity } from "../../src/server/recorded_security.ts";

const clusterId = "0123456789abcdef0123456789abcdef";
const servers = [1, 2].map((id) => ({ id, replicate: `h:400${id}`, service: `h:500${id}` }));

function node(more: object = {}): Promise<ForeignServer> {
  const members = { voters: [1, 2], outgoing: [3], learners: [4], learners_next: [], retired: [9] };
  return foreignNode(() => ok({ cluster: "shop", cluster_id: clusterId, removed: false, servers, members, ...more }));
}

async function join(endpoints: string[], id: number, data: string): Promise<Record<string, unknown>> {
  const options = await startOptionsOf({ id, servers: `${id},h:4000`, data, cluster: "shop" });
  const { cluster, clusterId, joined } = await joinCluster(enforceRecordedSecurity({ ...options, join: endpoints }));
  return { cluster, clusterId, servers: joined };
}

/** The code and the message of the error. */
async function refused(endpoint: string, id: number, directory: string): Promise<string> {
  const error = await join([endpoint], id, directory).then(
    () => null,
    (reason: unknown) => reason,
  );
  if (error instanceof ProaError) return `${error.code} ${error.message}; ${error.hint ?? ""}`;
  throw new Error("it was not refused");
}

test("a joining node learns the cluster identity and the member addresses", () =>
  inTempDirectory((directory) =>
    withServers([node()], async ({ endpoint }) => {
      const cluster = { cluster: "shop", clusterId, servers };
      expect(await join([endpoint], 5, directory)).toEqual(cluster);
      expect(await join([await desertedEndpoint(), endpoint], 4, directory)).toEqual(cluster);
    }),
  ));

test("the id of a removed node, or of a voter that lost its disk, cannot rejoin (rule P13)", () =>
  inTempDirectory((directory) =>
    withServers([node()], async ({ endpoint }) => {
      expect(await refused(endpoint, 9, directory)).toMatch(
        /^DATA_FOREIGN Cannot join as node 9: .*has left.*never used/,
      );
      for (const id of [2, 3])
        expect(await refused(endpoint, id, directory)).toMatch(
          /^DATA_FOREIGN Cannot join as node \d: it is already a voter, .*; proa cluster remove \d, then add it under/,
        );
      writeIdentity(directory, { clusterId, cluster: "shop", nodeId: 2, directoryNumber: 7 });
      expect((await join([endpoint], 2, directory)).clusterId).toBe(clusterId);
    }),
  ));

test("a node that has already joined starts while the cluster is unreachable; a new node does not", () =>
  inTempDirectory(async (directory) => {
    const endpoint = await desertedEndpoint();
    expect(await refused(endpoint, 5, directory)).toContain("UNREACHABLE");
    writeIdentity(directory, { clusterId, cluster: "shop", nodeId: 5, directoryNumber: 7 });
    expect(await join([endpoint], 5, directory)).toEqual({
      cluster: "shop",
      servers: [],
    });
  }));

test("a directory of another cluster and an endpoint that is not a member are rejected", () =>
  inTempDirectory(async (directory) => {
    await withServers([foreignNode(() => ok({})), node({ removed: true })], async (stranger, gone) => {
      expect(await refused(stranger.endpoint, 5, directory)).toContain("is not a proa node");
      expect(await refused(gone.endpoint, 5, directory)).toContain("has left the cluster");
    });
    await withServers([node()], async ({ endpoint }) => {
      writeIdentity(directory, {
        clusterId: clusterId.replace("0", "f"),
        cluster: "shop",
        nodeId: 5,
        directoryNumber: 7,
      });
      expect(await refused(endpoint, 5, directory)).toMatch(
        /^DATA_FOREIGN Cannot join the cluster "shop": .* another cluster/,
      );
    });
  }));

for (const [status, code, reported] of [
  [401, "UNAUTHORIZED", "no such user"],
  [404, "NOT_FOUND", "no such user"],
  [400, "INVALID_REQUEST", "the second error"],
] as const) {
  test(`joining a cluster with users reports the right error when the members request returns ${status}`, () =>
    inTempDirectory((directory) => {
      const server = foreignNode(({ path }) =>
        path === "/api/status"
          ? refusal(401, { code: "UNAUTHORIZED", message: "no such user" })
          : refusal(status, { code, message: "the second error" }),
      );
      return withServers([server], async ({ endpoint }) => {
        expect(await refused(endpoint, 5, directory)).toContain(reported);
      });
    }));
}
