/** Finds members by their names, hosts and addresses. */
import type { Json } from "./types.ts";
import { ProaError } from "../lib/errors.ts";

type Member = Json<"members">["servers"][number];

/**
 * The id of the member that `reference` names: by its id, by the name that it was started with, or else by an address,
 * a host, or the first label of a host name. Throws USAGE unless exactly one member matches.
 */
export function memberIdOf(reference: number | string, members: readonly Member[]): number {
  if (typeof reference === "number" || /^\d+$/.test(reference)) return Number(reference);
  if (typeof reference !== "string") throw new ProaError("USAGE", "A member must be an id, a name or a host");
  const wanted = reference.toLowerCase().replace(/^\w+:\/\/|\/$/g, "");
  const named = members.filter(({ name }) => name?.toLowerCase() === wanted);
  const matches = named.length > 0 ? named : members.filter((member) => addressesOf(member).includes(wanted));
  const [match] = matches;
  if (match !== undefined && matches.length === 1) return match.id;
  const list = (match === undefined ? members : matches).map(
    ({ id, name, replicate }) => `${id} (${name ?? replicate})`,
  );
  const problem = match === undefined ? "matches no member" : "matches several members";
  throw new ProaError("USAGE", `${JSON.stringify(reference)} ${problem}`, { hint: `use one of ${list.join(", ")}` });
}

/** The same for a list, in ascending order. Throws USAGE if it names a member twice. */
export function memberIdsOf(references: readonly (number | string)[], members: readonly Member[]): readonly number[] {
  const ids = references.map((reference) => memberIdOf(reference, members)).sort((a, b) => a - b);
  if (new Set(ids).size === ids.length) return ids;
  throw new ProaError("USAGE", `The list ${references.join()} names a member twice`);
}

function addressesOf({ replicate, service }: Member): readonly string[] {
  return [replicate, service].flatMap((text) => {
    const address = text.toLowerCase();
    const host = address.replace(/:\d+$/, "");
    return [address, host, host.replace(/^\[|\]$/g, ""), host.replace(/\..*/, "")];
  });
}
