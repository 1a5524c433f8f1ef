/** An old copy of a whole directory has no note of its loss, so only the running peers have evidence (rule P18). */
import { expect, test } from "bun:test";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { until } from "../helpers/until.ts";

test("a repair of an old copy distrusts its own spaces, even if only one of them has had writes since", () =>
  withEmbedded({}, async (cluster) => {
    for (const space of ["idle", "solo"]) {
      await cluster.exits(0, `space create ${space} --voters 3`);
      await cluster.client(space).put("k", "old");
    }
    const waiting = async () => JSON.parse((await cluster.proa("node repair --data n3 --json")).stdout).waiting;
    await cluster.kill(3);
    expect(await waiting()).toEqual([]);
    await cluster.host.ok("cp -a n3 copy");
    await cluster.restart(3);
    await cluster.client("solo").put("k", "acknowledged");
    const statusOn = async (id: number) => (await cluster.fetch(id, "/v1/spaces/solo/status")).json();
    const { commit_index: index } = await statusOn(3);
    await until("node 1 has seen the write", async () => (await statusOn(1)).seen_commits?.[0].index >= index);
    await cluster.kill(3);
    await cluster.host.ok("rm -r n3 && mv copy n3");
    expect(await waiting()).toEqual(["idle", "solo"]);
    cluster.start(3);
    await until("the doctor names the spaces and their cause", async () =>
      /in spaces idle and solo.*--accept-loss[^]*no leader: node 3 may have lost/.test(
        (await cluster.proa("doctor")).stdout,
      ),
    );
  }));
