/**
 * Extracts keys and values from the JSON of other tools: a ConfigMap or Secret of kubectl, or the output of etcdctl 2.
 */
import { badLine } from "./pair.ts";
import { isRecord } from "../../src/lib/json.ts";

type Fields = Readonly<Record<string, unknown>>;

/**
 * The records in `value`, with the fields of `kv batch`; null if it is not the output of one of these tools. Throws
 * USAGE.
 */
export function wrappedRecords(value: Fields, line: number): readonly Fields[] | null {
  if (typeof value["apiVersion"] === "string" && typeof value["kind"] === "string")
    return kubernetesRecords(value, line);
  const { action, node } = value;
  if (typeof action === "string" && isRecord(node) && typeof node["key"] === "string") return leavesOf(node);
  const { header } = value;
  if (isRecord(header) && "revision" in header && "cluster_id" in header)
    throw badLine(line, "it is the output of an etcdctl command other than get", fromJsonHint);
  if (isRecord(value["Header"]) && Array.isArray(value["Events"]))
    throw badLine(line, "it is the output of etcdctl watch", 'import the output of etcdctl get --prefix "" -w json');
  return null;
}

const fromJsonHint = "--from json makes a key of each of its names";

function kubernetesRecords(value: Fields, line: number): readonly Fields[] {
  const { kind, items } = value;
  if (Array.isArray(items)) {
    const [only, ...others] = items.filter(isRecord);
    if (only === undefined) return [];
    if (others.length === 0) return kubernetesRecords({ kind: String(kind).replace(/List$/, ""), ...only }, line);
    const hint = "import one after another: kubectl get configmap NAME -o json | proa kv import";
    throw badLine(line, `it is a list of ${items.length} objects, whose keys may collide`, hint);
  }
  if (kind !== "ConfigMap" && kind !== "Secret")
    throw badLine(
      line,
      `it is a Kubernetes object of the kind ${String(kind)}, and not a ConfigMap or Secret`,
      fromJsonHint,
    );
  const encoded = kind === "Secret" ? "data" : "binaryData";
  const plain = kind === "Secret" ? "stringData" : "data";
  return [...membersOf(value[plain], "value"), ...membersOf(value[encoded], "value_b64")];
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
