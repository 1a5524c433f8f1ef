/** The members of a new cluster, from flags and files: the server list, and which of its nodes are observers. */
import type { NodeValues } from "./node_settings.ts";
import { ProaError } from "../../src/lib/errors.ts";
import type { ServerAddress } from "../../src/api/server_list.ts";

/** Throws USAGE if the settings are inconsistent. */
export function initialMembersOf({ servers = [], members, observers = [] }: NodeValues): {
  readonly servers: readonly ServerAddress[];
  readonly observers: readonly number[];
} {
  const ids = servers.map(({ id }) => id);
  const voters = members ?? ids.filter((id) => !observers.includes(id));
  const invalid = (reason: string): ProaError =>
    new ProaError("USAGE", `Cannot use these --members and --observers: ${reason}`, {
      hint: "each node of --servers must be in exactly one list: --members 1,2,3 --observers 4",
    });
  const unknown = [...voters, ...observers].find((id) => !ids.includes(id));
  if (unknown !== undefined) throw invalid(`the server list does not name ${unknown}`);
  const both = voters.find((id) => observers.includes(id));
  if (both !== undefined) throw invalid(`${both} is in both`);
  const neither = ids.find((id) => !voters.includes(id) && !observers.includes(id));
  if (neither !== undefined) throw invalid(`${neither} is in neither`);
  if (ids.length > 0 && voters.length === 0) throw invalid("no node votes");
  return { servers, observers };
}
