/** Names nodes by their hosts, also in the sentences of the nodes, which use ids. Pure. */
import { isAddress, isLoopbackName, parseHost } from "../../lib/hosts.ts";
import { listText } from "../../lib/phrases.ts";

export type HostNames = ReadonlyMap<number, string>;

export interface HostFacts {
  readonly id: number;
  /** The advertised client address. */
  readonly service: string;
  /** The name that the member was started with. */
  readonly name?: string | undefined;
  /** The name of its machine. */
  readonly machine?: string | undefined;
}

/** A distinct name for each node. Nodes that would share a name, as in a demo, are named by their client addresses. */
export function hostNamesOf(nodes: readonly HostFacts[]): HostNames {
  const names = nodes.map(preferredName);
  return new Map(
    nodes.map((node) => {
      const name = preferredName(node);
      return [node.id, names.indexOf(name) === names.lastIndexOf(name) ? name : node.service];
    }),
  );
}

function preferredName({ service, name, machine }: HostFacts): string {
  const advertised = parseHost(service)?.name ?? service;
  return name ?? (isAddress(advertised) || isLoopbackName(advertised) ? (machine ?? advertised) : advertised);
}

const idList = String.raw`\d+(?:(?:, \d+)* and \d+)?`;
/** A quotation, which may hold a key and stays unchanged, or ids after a noun. */
const mention = new RegExp(
  String.raw`"(?:[^"\\]|\\.)*"|\b(?:([Nn]ode |[Ll]eader )(\d+)|([Nn]odes \(?|voters |learners )(${idList}))(?![.,]?\w)`,
  "g",
);

/** Replaces `node 2` by `db2`, and `voters 1 and 2` by `voters db1 and db2`. A former member keeps its id. */
export function withHosts(text: string, names: HostNames): string {
  return text.replaceAll(mention, (whole, singular?: string, id?: string, plural?: string, list?: string) => {
    const ids = (id ?? list)?.match(/\d+/g)?.map(Number) ?? [];
    if (!ids.some((each) => names.has(each))) return whole;
    const noun = (singular ?? plural ?? "").replace(/^nodes? $/i, "");
    return noun + listText(ids.map((each) => names.get(each) ?? `node ${each}`));
  });
}
