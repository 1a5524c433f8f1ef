/** Running clients follow their cluster through a restore by 0.4.0, which records no lineage, and through the next upgrade. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { withHosts } from "../e2e/host.ts";
import { rejection } from "../helpers/errors.ts";
import { obstacleToReleasedBuilds, release040, releasedBinary } from "../helpers/released_build.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

const obstacle = obstacleToReleasedBuilds();
const ttlMs = 600_000;

test.skipIf(obstacle !== null)(
  `running work follows a rollback and a second upgrade, but no new cluster${leftOut(obstacle)}`,
  withHosts(async (node, watcher, runner) => {
    const old = releasedBinary(release040);
    const member = `--id 1 --servers 1,${node.at}`;
    const restart = async (program: string, data: string): Promise<void> => {
      await node.kill();
      await node.start(`${program} node start --data ${data} ${member}`);
    };
    for (const { options } of [node, watcher, runner])
      Object.assign(options.env, { PROA_ENDPOINTS: node.service, PROA_TIMEOUT: "1h" });
    await using client = connect({ endpoints: [node.service], timeoutMs: 60_000 });
    await restart(old, "first");
    for (const key of ["app/a", "app/b"]) await client.put(key, "saved");
    await node.ok(`${old} backup save backup && ${old} backup restore backup --data restored ${member}`);

    await restart("proa", "first");
    const writeOnce = "proa kv watch --prefix app/ --write once --count 1 -q && ls once";
    await node.ok(writeOnce);
    // The comment sign drops the flag that a host adds for a node.
    await watcher.start("proa kv watch --prefix app/ --write files #", "written");
    await runner.start(
      "proa run --prefix app/ --restart --debounce 1ms -- sh -c 'echo $A >&2; exec sleep 600' #",
      "saved",
    );
    const states = client.mirror({ key: "app/a" });
    await states.next();
    const registration = await client.register("web", "here", { ttlMs });
    const expectFollowed = async (value: string): Promise<void> => {
      await client.revision(); // a write on the old connection would have an unknown outcome
      await client.put("app/a", value);
      while ((await states.next()).value.items[0].text !== value);
      await runner.logs(value);
      await until("the file follows", async () => (await watcher.ok("cat files/a")) === value);
      await client.delete("web");
      await until("the key is registered again", async () => (await client.get("web")) !== null);
    };

    await restart(old, "restored");
    await expectFollowed("rolled-back");
    await node.ok(writeOnce);

    await restart("proa", "restored");
    await client.delete("app/b");
    await expectFollowed("upgraded");
    expect([await watcher.ok("ls files"), await node.ok(writeOnce)]).toEqual(["a", "a"]);

    await restart("proa", "empty");
    expect(await rejection(Array.fromAsync(states))).toMatchObject({ reason: "other_cluster" });
    await until(() => registration.error?.reason === "other_cluster");
    for (const host of [watcher, runner]) await host.logs("belong to another cluster");
    await runner.kill("SIGTERM");
  }),
);
