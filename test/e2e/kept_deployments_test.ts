/** Kept deployments in the executable: through a restart, a new member and a restore, and out of the files by an erasure. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { type LocalHost, withHosts } from "./host.ts";

const memberOf = (host: LocalHost): string => `--id 1 --servers 1,${host.at}`;
/** Large enough for a segment. */
const certificateOf = (number: number): string => `<certificate ${number}>`.padEnd(2000, ".");
const clientOf = (host: LocalHost) => connect({ endpoints: [host.service], timeoutMs: 60_000 });

async function expectAllRestorable(host: LocalHost): Promise<void> {
  await using client = clientOf(host);
  const deployments = await client.deployments("app/");
  expect(deployments.map(({ number, message }) => [number, message])).toEqual(
    [12, 11, 10, 9, 8, 7, 6, 5, 4, 3].map((number) => [number, `release ${number}`]),
  );
  for (const { number } of deployments.toReversed()) {
    await client.rollback("app/", { deployment: number });
    const { items } = await client.range({ prefix: "app/" });
    expect(items.map(({ value }) => Buffer.from(value).toString())).toEqual([certificateOf(number), `${number}`]);
  }
}

test(
  "ten deployments stay restorable after other writes, a restart, a new member and a restore",
  withHosts(async (a, b, c) => {
    const start = `proa node start ${memberOf(a)} --data data`;
    await a.start(start);
    await using client = clientOf(a);
    await client.admin.changeSettings({ history_revisions: 100 });
    for (let number = 1; number <= 12; number++)
      await client.apply(
        "app/",
        { certificate: certificateOf(number), workers: number },
        { message: `release ${number}` },
      );
    for (let round = 0; round < 5; round++)
      await Promise.all(Array.from({ length: 1000 }, (_, at) => client.put(`beat/${at}`, `${round}`)));
    await client.admin.compact();
    // An erasure up to the empty store keeps the deployments, and empties the log, so that the member needs a snapshot.
    await a.ok(`proa --endpoints ${a.service} cluster compact 1 --erase`);
    await a.kill();
    await a.start(start);
    await expectAllRestorable(a);

    await a.ok(`proa --endpoints ${a.service} cluster add 2 ${b.peer} ${b.service} --learner`);
    await b.start(`proa node start --id 2 --join ${a.service} --data data`, "snapshot installed");
    await a.ok(`proa --endpoints ${a.service} cluster promote 2 --timeout 20s`);
    await a.ok(`proa --endpoints ${a.service} leader transfer --to 2`);
    await expectAllRestorable(b);

    await a.ok(`proa --endpoints ${a.service} backup save ${c.home}/saved`);
    await c.ok(`proa backup restore saved --data data ${memberOf(c)}`);
    await c.start(`proa node start ${memberOf(c)} --data data`);
    await expectAllRestorable(c);
  }),
  120_000,
);

test(
  "an erasure removes kept values, messages and the names of deleted keys from all files",
  withHosts(async (host) => {
    await host.start(`proa node start ${memberOf(host)} --data data`);
    await using client = clientOf(host);
    await client.apply(
      "app/",
      { certificate: certificateOf(1), "<name>": 1, small: "<small>" },
      { message: "<message>" },
    );
    await client.delete("app/<name>");
    await client.apply("app/", { certificate: certificateOf(2), small: "" });
    await client.put("other", "");
    const marks = ["<certificate 1>", "<message>", "<name>", "<small>"];
    const search = `grep -rahoF ${marks.map((mark) => `-e '${mark}'`).join(" ")} data | LC_ALL=C sort -u`;
    const compact = `proa --endpoints ${host.service} cluster compact`;
    await host.ok(`${compact} && ${compact} 1 --erase`);
    expect((await host.ok(search)).split("\n")).toEqual(marks);
    await host.ok(`${compact} --erase`);
    expect(await host.ok(`(${search}) || true`)).toBe("");
  }),
  60_000,
);

test(
  "a backup has the deployments of every space, and the removal of a space discards only its own",
  withHosts(async (a, b) => {
    const inSpace = (host: LocalHost, space: string) =>
      connect({ endpoints: [host.service], space, timeoutMs: 60_000 });
    await a.start(`proa node start ${memberOf(a)} --data data`);
    await using root = clientOf(a);
    for (const name of ["one", "two"]) await root.admin.createSpace({ name });
    for (const space of ["default", "one", "two"]) {
      await using client = inSpace(a, space);
      for (const number of [1, 2]) await client.apply("app/", { host: `${space} ${number}` });
      await client.admin.compact();
    }
    await a.ok(`proa --endpoints ${a.service} backup save ${b.home}/saved`);
    await b.ok(`proa backup restore saved --data data ${memberOf(b)}`);
    await b.start(`proa node start ${memberOf(b)} --data data`);
    await a.ok(`proa --endpoints ${a.service} space rm one --yes && proa --endpoints ${a.service} space create one`);
    await using created = inSpace(a, "one");
    expect(await created.deployments("")).toEqual([]);
    expect((await created.apply("app/", { host: "new" })).deployment).toBe(1);
    for (const [host, space] of [
      [a, "two"],
      [b, "default"],
      [b, "one"],
      [b, "two"],
    ] as const) {
      await using client = inSpace(host, space);
      await client.rollback("app/");
      expect((await client.get("app/host"))?.text).toBe(`${space} 1`);
    }
  }),
  120_000,
);
