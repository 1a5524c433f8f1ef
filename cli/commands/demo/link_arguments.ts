/** Parses nodes, groups, links and loss rates. Whether the nodes exist is checked later. */
import { InvalidValueError, type Parse, parseOrThrow } from "../../parser/command.ts";
import { localNodesMax } from "../../../src/api/server_list.ts";
import { integer, durationBetween } from "../../parser/values.ts";

/** A node id, or the word `leader`. */
export type NodeName = number | "leader";

/** The links from each node of one side to each node of the other. `all` is every link. */
export type LinkNames = "all" | readonly (readonly [readonly NodeName[], readonly NodeName[]])[];

export const nodeId = integer(1, localNodesMax);

export const nodeOrLeader: Parse<NodeName> = (value) => {
  if (value === "leader") return "leader";
  const expected = `expected a node id from 1 to ${localNodesMax}, or leader`;
  return parseOrThrow(value, nodeId, () => new InvalidValueError(expected));
};

/** Groups such as `1/2,3`. */
export const parseGroups: Parse<readonly (readonly NodeName[])[]> = (value) => {
  const text = value.trim().replace(/\s*([/,])\s*/g, "$1");
  if (/[\s|;:–-]/.test(text))
    throw new InvalidValueError("expected groups with / between them, and commas between nodes: 1/2,3");
  return text.split("/").map((group) => nodesOf(group, "expected groups of nodes such as 1/2,3, none of them empty"));
};

/** A link such as `1-2`, several as `1-2,1-3` or `1-2,3`, or `all`. */
export const parseLinks: Parse<LinkNames> = (value) => {
  const expectedFormat = "expected a link such as 1-2, several such as 1-2,1-3, or all";
  const text = value.trim().replace(/\s*[–-]\s*/g, "-");
  if (text === "all") return "all";
  const parts = text.split(",");
  const pairs = parts.every((part) => part.split("-").length === 2) ? parts : [text];
  return pairs.map((pair) => {
    const [left, right, ...more] = pair.split("-");
    if (left === undefined || right === undefined || more.length > 0) throw new InvalidValueError(expectedFormat);
    return [nodesOf(left, expectedFormat), nodesOf(right, expectedFormat)];
  });
};

/** A loss rate from 0 to 1, typed as `20%`, `20` or `0.2`. */
export const parseLossRate: Parse<number> = (value) => {
  const [, digits, sign] = /^(\d{1,3}(?:\.\d{1,6})?|\.\d{1,6})\s*(%?)$/.exec(value.trim()) ?? [];
  const number = Number(digits);
  if (digits === undefined || number > 100) throw new InvalidValueError("expected a loss rate such as 20% or 0.2");
  if (sign === "" && number === 1) throw new InvalidValueError("it may mean 1% or 100%: add the sign");
  return sign === "%" || number > 1 ? number / 100 : number;
};

/** Milliseconds of a duration, which may be zero. */
export const parseDelay = durationBetween(0, 60_000);

function nodesOf(text: string, expectedFormat: string): readonly NodeName[] {
  return text.split(",").map((name) => {
    if (name.trim() === "") throw new InvalidValueError(expectedFormat);
    return nodeOrLeader(name.trim());
  });
}
