/** A node with data ignores `--join`. This reports if the operator expects it to join a cluster that is not its own. */
import { clusterHeader } from "../../client/cluster_choice.ts";
import { probe } from "../../client/http/exchange.ts";
import type { Security } from "../../client/security.ts";
import type { Logger } from "../../lib/logger.ts";
import type { BackgroundTask } from "../background_task.ts";
import type { NodeSettings } from "../settings.ts";

const timeoutMs = 5000;
/** Nodes of an old cluster may elect a leader among themselves, so a leader does not end the check at once. */
const roundsWithLeaderMax = 30;

export function joinCheckTask({ join = [], data }: NodeSettings, security: Security, logger: Logger): BackgroundTask {
  let unconfirmed = join;
  let roundsWithLeader = 0;
  const clusterAt = async (endpoint: string): Promise<string | null> =>
    (await probe(endpoint, "GET /livez", timeoutMs, { security, authorization: null }))?.headers.get(clusterHeader) ??
    null;
  return {
    failure: "cannot check the hosts in --join",
    intervalMs: 2000,
    run: async ({ context: { node } }) => {
      const ids = await Promise.all(unconfirmed.map(clusterAt));
      const foreign = unconfirmed.find((_, at) => ids[at] !== null && ids[at] !== node.clusterId);
      if (foreign !== undefined) {
        const hint = `to join that cluster, stop this node, empty ${data} and start it again; to stay in this cluster, correct --join`;
        logger.log("error", `${foreign} in --join belongs to another cluster than this node's data`, { hint });
        return true;
      }
      unconfirmed = unconfirmed.filter((_, at) => ids[at] === null);
      const { leader, removed } = node.view(0);
      if (leader !== null) roundsWithLeader++;
      return removed || unconfirmed.length === 0 || roundsWithLeader >= roundsWithLeaderMax;
    },
  };
}
