/** The members of a new cluster, from flags and files: the server list, and which of its nodes are learners. */
import type { NodeValues } from "../../src/server/node_settings.ts";
import { ProaError } from "../../src/lib/errors.ts";
import type { ServerAddress } from "../../src/api/server_list.ts";

/** Throws USAGE if the settings are inconsistent. */
export function initialMembersOf({ servers = [], members, learners = [] }: NodeValues): {
  readonly servers: readonly ServerAddress[];
  readonly learners: readonly number[];
} {
  const ids = servers.map(({ id }) => id);
  const voters = members ?? ids.filter((id) => !learners.includes(id));
  const invalid = (reason: string): ProaError =>
    new ProaError("USAGE", `Cannot use these --members and --learners: ${reason}`, {
      hint: "each node of --servers must be in exactly one list: --members 1,2,3 --learners 4",
    });
  const unknown = [...voters, ...learners].find((id) => !ids.includes(id));
  if (unknown !== undefined) throw invalid(`the server list does not name ${unknown}`);
  const both = voters.find((id) => learners.includes(id));
  if (both !== undefined) throw invalid(`${both} is in both`);
  const neither = ids.find((id) => !voters.includes(id) && !learners.includes(id));
  if (neither !== undefined) throw invalid(`${neither} is in neither`);
  if (ids.length > 0 && voters.length === 0) throw invalid("no node votes");
  return { servers, learners };
}
