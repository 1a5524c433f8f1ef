/** A client that sends administrative requests, whether or not it has the role root at that time. */
import type { Session } from "./session.ts";
import type { Host } from "../../world/host.ts";
import {
  RoleRequest,
  HeaderOnlyResponse,
  EmptyMessage,
  UserListResponse,
} from "../../../protocols/etcd/proto/auth_messages.ts";
import { pick, waitMs } from "../../run/random_draws.ts";
import type { ProaError } from "../../../lib/errors.ts";

type AdminCall = (session: Session, host: Host, marker: string) => Promise<unknown>;

const auth = "/etcdserverpb.Auth";

const adminCalls: Readonly<Record<string, AdminCall>> = {
  "set the backup target": (session, host, marker) =>
    session.http(host, { method: "PATCH", path: "/v1/settings", body: JSON.stringify({ backup_to: `/${marker}` }) }),
  "add a role": (session, host, name) =>
    session.http(host, { method: "POST", path: "/v1/roles", body: JSON.stringify({ name }) }),
  "list the users": (session, host) => session.http(host, { method: "GET", path: "/v1/users" }),
  "list the join tokens": (session, host) => session.http(host, { method: "GET", path: "/v1/join/tokens" }),
  "download a backup": (session, host) => session.http(host, { method: "GET", path: "/v1/snapshot" }),
  "etcd role add": (session, host, role) =>
    session.etcd(host, [`${auth}/RoleAdd`, RoleRequest, HeaderOnlyResponse], { role }),
  "etcd user list": (session, host) => session.etcd(host, [`${auth}/UserList`, EmptyMessage, UserListResponse], {}),
};

export async function runIntruder(session: Session, isOver: () => boolean): Promise<void> {
  const { cluster, random } = session;
  while (!isOver()) {
    await session.onError(await intrude(session, cluster.pickNode(random)));
    await cluster.sleep(waitMs(random, 300));
  }
}

export function intrude(session: Session, host: Host): Promise<ProaError | null> {
  const { cluster, random, space, identity } = session;
  const [description, send] = pick(random, Object.entries(adminCalls));
  const request = { description, identity, space, node: host.id, need: { access: "root" } } as const;
  return cluster.calls.run(request, ({ marker }) => send(session, host, marker));
}
