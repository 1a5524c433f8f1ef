/** Compares the replicas of every space through the client of a command. */
import { memberIds } from "../../../src/api/cluster_view.ts";
import { type Comparison, compareReplicas } from "../../../src/doctor/compare_replicas.ts";
import type { Examination } from "../../../src/doctor/examination.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";
import { clientOf } from "../../client/client.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { surveyDirectly } from "../../client/survey.ts";
import { type Context, timeoutMsDefault } from "../../context.ts";

/** By the name of the space. Leaves out the nodes that do not respond, which other checks report. */
export async function compareSpaces(
  { reports, spaces }: Examination,
  context: Context,
): Promise<ReadonlyMap<string, Comparison>> {
  const clientIn = (space: string) => clientOf({ ...context, globals: { ...context.globals, space } });
  const { endpointOf } = await surveyDirectly(clientIn(defaultSpace), endpointsOf(context));
  const endpoints = new Map([...endpointOf].map(([{ node_id }, endpoint]) => [node_id, endpoint]));
  const comparisons = new Map<string, Comparison>();
  for (const { name, voters } of [{ name: defaultSpace, voters: [...endpoints.keys()] }, ...spaces]) {
    const [voter] = voters.flatMap((id) => endpoints.get(id) ?? []);
    const status =
      voter === undefined ? null : await clientIn(name).tryCall(voter, "GET /api/status", {}, timeoutMsDefault);
    const members = status === null ? voters : memberIds(status.members);
    const ids = members.filter((id) => reports.some(({ node_id }) => node_id === id));
    const comparison = await compareReplicas(ids, async (id, query) => {
      const endpoint = endpoints.get(id);
      return endpoint === undefined ? null : clientIn(name).tryCall(endpoint, "GET /v1/digest", { query }, Infinity);
    });
    comparisons.set(name, comparison);
  }
  return comparisons;
}
