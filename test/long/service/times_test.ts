/** Reading by time and retention by age, on whole nodes in virtual time. */
import { expect, test } from "bun:test";
import { ProaError } from "../../../src/lib/errors.ts";
import { shiftWallClock } from "../../../src/sim/whole/faults.ts";
import { wallEpochMs } from "../../../src/sim/whole/world/platform.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

const threeNodes = { heartbeatMs: 300 };
const oneNode = { ...threeNodes, nodes: 1 };

function failure(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "succeeded",
    (error: unknown) => (error instanceof ProaError ? `${error.code} ${error.message}` : String(error)),
  );
}

test("reads take a duration or a timestamp on any node, and an idle cluster writes nothing", () =>
  inVirtualTime(threeNodes, async ({ world, client, leader, follower, newSession }) => {
    await client.put("app/a", "1");
    const first = new Date(wallEpochMs + world.timeline.now);
    const lastIndex = leader.state.log.lastIndex;
    await world.sleep(10_000);
    expect(leader.state.log.lastIndex).toBe(lastIndex);
    await client.put("app/a", "2");
    await client.put("app/b", "3");
    expect(leader.state.log.lastIndex).toBe(lastIndex + 2);
    for (const at of ["5s", "5 seconds ago", first, first.toISOString()])
      expect((await client.get("app/a", { at }))?.text).toBe("1");
    expect(await client.get("app/a", { at: "1h" })).toBe(null);
    expect((await client.range({ prefix: "app/" }, { at: "5s" })).items.length).toBe(1);
    expect(await Array.fromAsync(client.prefix("app/").entries({ at: "5s" }))).toMatchObject([{ value: "1" }]);
    const { versions } = await client.history("app/a", { times: true });
    expect(versions[1]).toMatchObject({ revision: 2, timeMs: Math.floor(first.getTime() / 1000) * 1000 });

    const get = async (path: string): Promise<string> =>
      new TextDecoder().decode((await newSession().http(follower, { method: "GET", path })).body);
    const inOneHour = new Date(first.getTime() + 3_600_000).toISOString().slice(0, 19);
    for (const at of ["5s+ago", `${inOneHour}+01:00`, `${inOneHour.replace("T", "+")}%2B01:00`])
      expect(await get(`/v1/kv/app/a?at=${at}`)).toBe("1");
    expect(JSON.parse(await get("/v1/history?key=app/a&at=5s"))).toMatchObject({ versions: [{ mod_revision: 2 }] });
    expect(await failure(get(`/v1/kv/app/a?at=${inOneHour}`))).toMatch(/^TIME_UNKNOWN .* in the future/);
    expect(await failure(get("/v1/kv/app/a?at=5s&revision=2"))).toMatch(/^INVALID_REQUEST/);
    expect(await failure(client.get("app/a", { at: "soon" }))).toMatch(/^INVALID_REQUEST/);
  }));

test("a user with one permission reads by time in a space, which has its own times", () =>
  inVirtualTime(oneNode, async ({ world, client, newSession }) => {
    await client.admin.createSpace({ name: "team" });
    await client.admin.addRole({ name: "app", rights: [{ space: "team", prefix: "app/", access: "readwrite" }] });
    await client.admin.addUser({ name: "alice", password: "alice", roles: ["app"] });
    await client.admin.addUser({ name: "root", password: "root", roles: ["root"] });
    await client.admin.setAuth(true);
    const alice = newSession({ user: "alice", space: "team" }).library;
    await alice.put("app/a", "1");
    await world.sleep(4000);
    await alice.put("app/a", "2");
    expect((await alice.get("app/a", { at: "2s" }))?.text).toBe("1");
    expect(await failure(alice.get("other", { at: "2s" }))).toMatch(/^FORBIDDEN/);
    expect(await newSession({ user: "root" }).library.revision({ at: "2s" })).toBe(1);
  }));

test("history_age retains more than history_revisions, even if the leader's clock jumps ahead", () =>
  inVirtualTime(oneNode, async ({ world, client, leader }) => {
    await client.admin.changeSettings({ history_age: "10s", history_revisions: 1 });
    const writeFor = async (seconds: number): Promise<number> => {
      for (let second = 0; second < seconds; second++) {
        await client.put("a", "x".repeat(500));
        await world.sleep(1000);
      }
      return (await client.history("a")).versions.length;
    };
    expect([10, 11, 12]).toContain(await writeFor(16));
    expect(await client.get("a", { at: "10s" })).not.toBe(null);
    const undo = shiftWallClock(world, leader, 1e10);
    expect([10, 11, 12]).toContain(await writeFor(3));
    undo();
    await writeFor(1);
    expect(await failure(client.get("a", { at: "2s" }))).toMatch(/^TIME_UNKNOWN .* was recorded at 2030-04/);
    await writeFor(16);
    expect(await client.get("a", { at: "2s" })).not.toBe(null);
    await client.admin.changeSettings({ history_bytes: 1024 });
    await writeFor(1);
    expect(await failure(client.get("a", { at: "8s" }))).toMatch(/^TIME_UNKNOWN .*history_age is 10s.*history_bytes/);
  }));

test("a new leader keeps the history that is younger than history_age", () =>
  inVirtualTime(threeNodes, async ({ world, client, leader }) => {
    expect(await failure(client.admin.changeSettings({ history_age: "1M" }))).toMatch(/^INVALID_REQUEST/);
    await client.admin.changeSettings({ history_age: "30s", history_revisions: 1 });
    for (const ms of [0, 0, 20_000, 0, 0]) await client.put("a", "1").then(() => world.sleep(ms));
    world.kill(leader);
    await client.put("a", "1");
    await world.sleep(18_000); // a new leader postpones compaction
    await client.put("a", "1");
    await world.sleep(100);
    expect((await client.history("a")).compactedRevision).toBe(4);
  }));

/** A number shifts the clock of the first leader by that many seconds. */
const clockFaults: Readonly<Record<string, readonly (number | "write" | "idle" | "kill" | "transfer")[]>> = {
  "is ahead for one write": [25, "write", 0, "write"],
  "is slightly ahead": [8, "write", 0, "write"],
  "is ahead for longer than its error": [10, "write", "idle", "write", "write", 0, "write"],
  "is ahead, and no write follows the correction": [25, "write", 0],
  "is corrected long after its last write": [10, "write", "idle", 0],
  "jumps several times": [25, "write", 0, "write", 40, "write", -20, "write", 0],
  "is behind by less than the time since the last write": ["idle", -20, "write", "write", 0],
  "is ahead until another node leads": [25, "write", "transfer"],
  "is corrected during a restart": [25, "write", "kill", 0],
};

for (const [title, steps] of Object.entries(clockFaults)) {
  test(`a read by time is right or rejected after a clock that ${title}`, () =>
    inVirtualTime(
      steps.includes("transfer") || steps.includes("kill") ? threeNodes : oneNode,
      async ({ world, client, leader, follower }) => {
        const nowSecond = (): number => Math.floor((wallEpochMs + world.timeline.now) / 1000);
        const written: number[] = [];
        const write = async (): Promise<void> => {
          await world.sleep(1100 - ((wallEpochMs + world.timeline.now) % 1000));
          written.push(nowSecond());
          await client.put("a", "1");
        };
        const checkEverySecond = async (): Promise<void> => {
          for (let second = nowSecond(); second >= (written[0] ?? 0); second--) {
            const read = client.revision({ at: new Date(1000 * second) });
            if ((await failure(read)).startsWith("TIME_UNKNOWN")) continue;
            expect(await read).toBe(1 + written.filter((one) => one <= second).length);
          }
        };
        for (const step of ["write", ...steps, "idle"] as const) {
          if (step === "write") await write();
          else if (step === "kill") world.kill(leader);
          else if (step === "transfer") await client.admin.transferLeadership(follower.id);
          else if (step !== "idle") shiftWallClock(world, leader, 1000 * step);
          await world.sleep(step === "idle" ? 30_000 : 2000);
        }
        await checkEverySecond();
        for (let count = 0; count < 4; count++) await write();
        await checkEverySecond();
        expect(await client.revision({ at: new Date(1000 * (written.at(-2) ?? 0)) })).toBe(written.length);
      },
    ));
}

test("a clock that jumps and returns without a write leaves every time readable", () =>
  inVirtualTime(oneNode, async ({ world, client, leader }) => {
    await client.put("a", "old");
    for (const offsetMs of [1e10, 0, -1e10, 0]) {
      shiftWallClock(world, leader, offsetMs);
      await client.delete("missing");
      await world.sleep(2000);
    }
    await client.put("a", "new");
    for (const at of ["1s", "3s", "5s", "7s"]) expect((await client.get("a", { at }))?.text).toBe("old");
  }));

test("an idle space notices that its leader's clock was set back", () =>
  inVirtualTime(threeNodes, async ({ world, client, newSession }) => {
    await client.admin.createSpace({ name: "team" });
    const team = newSession({ space: "team" }).library;
    await team.put("a", "old");
    await world.sleep(20_000); // leadership is balanced
    const undos = world.hosts.map((host) => shiftWallClock(world, host, 10_000));
    await team.put("a", "new");
    await world.sleep(2000);
    for (const undo of undos) undo();
    await world.sleep(10_000);
    expect(await failure(team.get("a", { at: "8s" }))).toMatch(/^TIME_UNKNOWN .* set back/);
  }));

test("restarts and elections during writes leave the earlier times readable", () =>
  inVirtualTime(threeNodes, async ({ world, client, newSession }) => {
    await client.admin.createSpace({ name: "team" });
    const clients = [client, newSession({ space: "team" }).library];
    for (const each of clients) await each.put("a", "old");
    const at = new Date(wallEpochMs + world.timeline.now);
    await world.sleep(2000);
    for (let round = 0; round < 4; round++) {
      const writes = clients.map(async (each) => {
        for (let count = 0; count < 5; count++) await each.put(`k${count}`, "1", { ttlMs: 1000 });
      });
      await world.sleep(3 * round);
      for (const host of world.hosts)
        if (host.node !== null && (round % 2 === 0 || host === world.leader)) world.kill(host);
      await Promise.all(writes);
    }
    for (const each of clients) expect(await each.revision({ at })).toBe(2);
  }));

test("a follower with a wrong clock uses the leader's, and a leader with a wrong clock rejects reads by time", () =>
  inVirtualTime(threeNodes, async ({ world, client, leader, follower, other, newSession }) => {
    const session = newSession();
    const get = async (host, query: string): Promise<string> =>
      new TextDecoder().decode((await session.http(host, { method: "GET", path: `/v1/kv/a?${query}` })).body);
    const writeBoth = async (): Promise<string> => {
      await client.put("a", "good");
      await world.sleep(15_000);
      await client.put("a", "bad");
      return new Date(wallEpochMs + world.timeline.now - 7000).toISOString();
    };
    for (const offsetMs of [-20_000, 3_600_000]) {
      const undo = shiftWallClock(world, follower, offsetMs);
      for (const at of [await writeBoth(), "7s"])
        for (const host of world.hosts) expect(await get(host, `at=${at}`)).toBe("good");
      undo();
    }
    other.sleep();
    expect(await get(leader, `at=${await writeBoth()}`)).toBe("good");
    other.wakeUp();

    shiftWallClock(world, leader, -20_000);
    await writeBoth();
    await writeBoth();
    const at = await writeBoth();
    for (const host of world.hosts)
      expect(await failure(get(host, `at=${at}`))).toMatch(
        `node ${leader.id}, and of the other reachable nodes differ by 20s`,
      );
  }));
