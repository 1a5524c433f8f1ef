/** An etcd token that is in use stays valid on every member. Its idle timeout is an hour. All times are virtual. */
import { expect, test } from "bun:test";
import { linksBetween } from "../../src/sim/world/links.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

const denied = "etcdserver: invalid auth token";

function withToken(use) {
  return inVirtualTime({ heartbeatMs: 300 }, async (scene) => {
    const { world, leader, newSession } = scene;
    const root = newSession({ user: "root" });
    const admin = (method, path, body) => root.http(world.leader, { method, path, body: JSON.stringify(body) });
    for (const name of ["root", "alice"]) await admin("POST", "/v1/users", { name, password: name });
    await admin("POST", "/v1/auth", { enabled: true });
    await root.library.lease.grant({ id: 7, ttlMs: 600_000 });
    const session = newSession();
    const signIn = "Auth/Authenticate";
    session.token = (await session.etcd(leader, signIn, { name: "alice", password: "alice" })).token;
    const keepAlive = "Lease/LeaseKeepAlive";
    const renew = (host) =>
      session.etcd(host, keepAlive, { ID: 7 }).then(
        ({ TTL }) => TTL,
        (error) => error.message,
      );
    const pass = async (minutes) => {
      await world.sleep(1500);
      for (const host of world.hosts) host.wallOffsetMs += minutes * 60_000;
    };
    const workOn = async (host) => {
      for (let round = 0; round < 3; round++) {
        expect(await renew(host)).toBe(600);
        await pass(40);
      }
    };
    const restart = async (...hosts) => {
      for (const host of hosts) host.boot();
      await world.until(() => hosts.every((host) => world.wholeNodeOf(host)?.service), 10_000);
    };
    for (const { id } of world.hosts) world.lost.add(id); // no host restarts by itself
    await use({ ...scene, admin, renew, pass, workOn, restart });
  });
}

test("the other members accept the token after its member has crashed", () =>
  withToken(async ({ leader, follower, other, renew, workOn }) => {
    await workOn(follower);
    follower.crash();
    expect([await renew(other), await renew(leader)]).toEqual([600, 600]);
  }));

test("a member that was down accepts the token as soon as it has started", () =>
  withToken(async ({ follower, other, renew, workOn, restart }) => {
    other.crash();
    await workOn(follower);
    follower.crash();
    await restart(other);
    expect(await renew(other)).toBe(600);
  }));

test("a member that is cut off reports an outage instead of a denial, and accepts the token afterwards", () =>
  withToken(async ({ world, leader, follower, other, renew, workOn }) => {
    expect(await renew(other)).toBe(600);
    const links = linksBetween([other.id], [leader.id, follower.id]);
    const cuts = [world.sockets.blocked.add(links), world.network.cuts.add(links)];
    await workOn(follower);
    expect(await renew(other)).toBe("etcdserver: no leader");
    for (const heal of cuts) heal();
    expect(await renew(other)).toBe(600);
  }));

test("the token survives a restart of all members", () =>
  withToken(async ({ world, follower, other, renew, workOn, restart }) => {
    await workOn(follower);
    for (const host of world.hosts) world.kill(host);
    await restart(...world.hosts);
    expect(await renew(other)).toBe(600);
  }));

test("an idle token expires on every member, and a restart does not revive it", () =>
  withToken(async ({ world, follower, other, renew, workOn, pass, restart }) => {
    await workOn(follower);
    await pass(21);
    world.kill(other);
    expect(await renew(follower)).toBe(denied);
    await restart(other);
    for (const host of world.hosts) expect(await renew(host)).toBe(denied);
  }));

for (const [change, requests] of Object.entries({
  "a new password": [["PATCH", "/v1/users/alice", { password: "new" }]],
  "the deletion of its user": [["DELETE", "/v1/users/alice"]],
  "enabling authentication again": [false, true].map((enabled) => ["POST", "/v1/auth", { enabled }]),
}))
  test(`${change} ends a token that is in use`, () =>
    withToken(async ({ world, follower, admin, renew, workOn }) => {
      await workOn(follower);
      for (const request of requests) await admin(...request);
      await world.sleep(100);
      for (const host of world.hosts) expect(await renew(host)).toBe(denied);
    }));
