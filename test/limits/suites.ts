/** The tables of largest requests, grouped by the state that they need. Each group runs on a node of its own. */
import type { Table } from "./cases.ts";
import { clusterCases } from "./cluster_cases.ts";
import { etcdCases } from "./etcd_cases.ts";
import { keyCases } from "./key_cases.ts";
import type { MeteredNode } from "./metered_node.ts";
import { loadKeys, loadUsers } from "./states.ts";
import { userCases } from "./user_cases.ts";

export interface Suite {
  readonly load?: (node: MeteredNode) => Promise<void>;
  readonly table: Table;
}

export const suites: Readonly<Record<string, Suite>> = {
  "keys and leases": { load: loadKeys, table: { ...keyCases, ...etcdCases } },
  "users and roles": { load: loadUsers, table: userCases },
  "spaces and the cluster": { table: clusterCases },
};
