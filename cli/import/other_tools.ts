/**
 * Extracts keys and values from the JSON of other tools: a ConfigMap or Secret of kubectl, or the output of etcdctl 2.
 */
import { proa } from "../../src/lib/errors.ts";
import { badLine, QuotingError, type Gap } from "./pair.ts";
import { isRecord } from "../../src/lib/text/json.ts";

type Fields = Readonly<Record<string, unknown>>;

/**
 * The records in `value`, with the fields of `kv batch`; null if it is not the output of one of these tools. Throws
 * USAGE.
 */
export function wrappedRecords(value: Fields, line: number): readonly Fields[] | null {
  if (typeof value["apiVersion"] === "string" && typeof value["kind"] === "string")
    return kubernetesRecords(value, line);
  const { action, node } = value;
  // The root directory of etcd 2 has no key.
  const isNode = isRecord(node) && (typeof node["key"] === "string" || node["dir"] === true);
  if (
    typeof action === "string" &&
    isNode &&
    Object.keys(value).every((name) => /^(?:action|node|prevNode)$/.test(name))
  )
    return leavesOf(node);
  const { header } = value;
  if (isRecord(header) && "revision" in header && "cluster_id" in header)
    throw badLine(line, "it is the output of an etcdctl command other than get", settingsHint);
  if (isRecord(value["Header"]) && Array.isArray(value["Events"]))
    throw badLine(line, "it is the output of etcdctl watch", 'import the output of etcdctl get --prefix "" -w json');
  if (
    errorResponses.includes(Object.keys(value).sort().join()) &&
    typeof (value["code"] ?? value["errorCode"]) === "number"
  )
    throw new QuotingError(
      badLine(line, "it is an error response", settingsHint),
      badLine(line, `it is an error response: ${JSON.stringify(value["message"])}`, settingsHint),
    );
  return null;
}

/** Whether a Kubernetes object of this kind is read as its data. */
export function isDataKind(kind: unknown): boolean {
  return typeof kind === "string" && /^(?:ConfigMap|Secret|(?:ConfigMap|Secret)?List)$/.test(kind);
}

/** Separates the keys whose value is null, with which a patch of Kubernetes removes a key. */
export function splitNulls(all: readonly Fields[]): { readonly records: readonly Fields[]; readonly nulls: string[] } {
  const isNull = (record: Fields): boolean => record["value"] === null || record["value_b64"] === null;
  return { records: all.filter((record) => !isNull(record)), nulls: all.filter(isNull).map(({ key }) => String(key)) };
}

/** Why the records that {@link wrappedRecords} finds in `value` are incomplete; null if nothing says so. */
export function wrappedGap({ metadata, node }: Fields, line: number): Gap | null {
  if (isRecord(metadata) && (Boolean(metadata["continue"]) || Number(metadata["remainingItemCount"]) > 0))
    return { line, reason: "the list says that more objects follow" };
  // etcd 2 shows an empty directory and an unlisted one alike. One listed subdirectory proves a recursive request.
  const children: readonly unknown[] = isRecord(node) && Array.isArray(node["nodes"]) ? node["nodes"] : [];
  const directories = children.filter(isRecord).filter((child) => child["dir"] === true);
  if (directories.length === 0 || directories.some((directory) => "nodes" in directory)) return null;
  return { line, reason: "the dump lists directories without their keys, as without recursive=true" };
}

/** The sorted field names of the errors of etcd's HTTP gateway and of etcd 2. */
const errorResponses = [
  "code,error,message",
  "code,details,message",
  "code,details,error,message",
  "cause,errorCode,index,message",
];

export const settingsHint = "--flatten reads it as settings";

function kubernetesRecords(value: Fields, line: number): readonly Fields[] {
  const { kind, items } = value;
  if (Array.isArray(items)) {
    const [only, ...others] = items.filter(isRecord);
    if (only === undefined) return [];
    if (others.length === 0) return kubernetesRecords({ kind: String(kind).replace(/List$/, ""), ...only }, line);
    const hint = ["import one after another: kubectl get configmap NAME -o json | ", proa`kv import`];
    throw badLine(line, `it is a list of ${items.length} objects, whose keys may collide`, hint);
  }
  if (kind !== "ConfigMap" && kind !== "Secret")
    throw badLine(line, "it is a Kubernetes object, but not a ConfigMap or Secret", settingsHint);
  if (kind === "ConfigMap")
    return [...membersOf(value["data"], "value"), ...membersOf(value["binaryData"], "value_b64")];
  // As in Kubernetes, stringData overrides data.
  const plain = isRecord(value["stringData"]) ? value["stringData"] : {};
  const encoded = membersOf(value["data"], "value_b64").filter(({ key }) => !Object.hasOwn(plain, String(key)));
  return [...membersOf(plain, "value"), ...encoded];
}

function membersOf(members: unknown, field: "value" | "value_b64"): readonly Fields[] {
  return isRecord(members) ? Object.entries(members).map(([key, value]) => ({ key, [field]: value })) : [];
}

/** The keys below a directory of etcd 2, with their remaining TTL in seconds. */
function leavesOf(node: Fields): readonly Fields[] {
  const { key, value, ttl, nodes, dir } = node;
  if (dir === true || Array.isArray(nodes)) return Array.isArray(nodes) ? nodes.filter(isRecord).flatMap(leavesOf) : [];
  return [{ key, value, ...(typeof ttl === "number" && { ttl: `${ttl}s` }) }];
}
