/** The operator's work during the load: backups, and a fourth node that joins, catches up, votes and is removed. */
import { rm } from "node:fs/promises";
import { type Cluster, type Member, peerUrlOf } from "./cluster.ts";
import { call, methods } from "./etcd_calls.ts";
import { downloadSnapshot } from "./etcd_kinds.ts";
import { host, type Link, withLink } from "./link.ts";
import { retry } from "./retry.ts";

/** The steps of a membership change. Each may be repeated after an unknown outcome. */
interface MembershipSteps {
  add(): Promise<unknown>;
  /** Rejects until the member has caught up. */
  promote(): Promise<unknown>;
  remove(): Promise<unknown>;
}

/** How long a transfer of all data may take. */
const transferTimeoutMs = 900_000;

let turn = 0;

export async function backUp(cluster: Cluster): Promise<void> {
  if (cluster.options.product === "proa") return void (await cluster.proa(["backup", "save", "-"], "ignore"));
  const options = { ports: nextMember(cluster), identity: null, space: "default", timeoutMs: transferTimeoutMs };
  await withLink(options, (link) => downloadSnapshot(link, "grpc"));
}

export async function joinAndLeave(cluster: Cluster): Promise<void> {
  const [member] = (await cluster.newMembers(1)) as [Member];
  const steps = cluster.options.product === "proa" ? proaSteps(cluster, member) : etcdSteps(cluster, member);
  const node = cluster.nodeOf(member);
  try {
    await retry("add the member", steps.add);
    cluster.startNode(member);
    cluster.joining = member;
    await retry("promote the member", steps.promote, transferTimeoutMs);
  } finally {
    node.isLeaving = true;
    // A member that stays would weaken the quorum for the rest of the run.
    await retry("remove the member", steps.remove, Infinity);
    cluster.joining = null;
    await node.stop();
    await rm(cluster.dataOf(member), { recursive: true, force: true });
  }
}

function proaSteps(cluster: Cluster, { id, peer, service }: Member): MembershipSteps {
  const replicate = `${host}:${peer}`;
  const admin = <T>(use: (admin: Link["library"]["admin"]) => Promise<T>) =>
    cluster.withMember(nextMember(cluster), (link) => use(link.library.admin));
  const find = async () =>
    (await admin((api) => api.members())).servers.find((server) => server.replicate === replicate);
  return {
    async add() {
      // With a join token, the node adds itself.
      if (cluster.options.isSecure || (await find()) !== undefined) return;
      await admin((api) => api.addLearner({ id, replicate, service: `${host}:${service}` }));
    },
    promote: () => cluster.proa(["cluster", "promote", replicate]),
    async remove() {
      if ((await find()) !== undefined) await cluster.proa(["cluster", "remove", replicate, "--yes"]);
    },
  };
}

function etcdSteps(cluster: Cluster, member: Member): MembershipSteps {
  const url = peerUrlOf(member);
  const find = async (link: Link) =>
    (await call(link, methods.members, { linearizable: true })).members.find(({ peerURLs }) => peerURLs.includes(url));
  const onMember = (use: (link: Link) => Promise<unknown>) => cluster.withMember(nextMember(cluster), use);
  return {
    async add() {
      await onMember(
        async (link) => (await find(link)) ?? call(link, methods.addMember, { peerURLs: [url], isLearner: true }),
      );
      // A new member of etcd exits if the peer that it asks has not applied the change.
      const found = await Promise.all(cluster.members.map((peer) => cluster.withMember(peer, find).catch(() => null)));
      if (found.includes(undefined)) throw new Error("a member has not applied the change");
    },
    promote: () =>
      onMember(async (link) => {
        const found = await find(link);
        if (found?.isLearner !== false) await call(link, methods.promote, { ID: found?.ID ?? 0 });
      }),
    remove: () =>
      onMember(async (link) => {
        const found = await find(link);
        if (found !== undefined) await call(link, methods.removeMember, { ID: found.ID });
      }),
  };
}

function nextMember({ members }: Cluster): Member {
  return members[turn++ % members.length] as Member;
}
