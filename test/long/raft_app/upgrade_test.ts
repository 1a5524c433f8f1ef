/** Replicas of this build beside those of 0.2.0 and 0.3.0, which encode `Buffer` and `undefined` differently. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { inspect } from "node:util";
import { portIsFree } from "../../../src/demo/ports.ts";
import * as current from "../../../src/raft_library.ts";
import { variants } from "../../helpers/all_setups.ts";
import {
  latestRelease,
  obstacleToReleasedBuilds,
  release020,
  release030,
  release040,
  release050,
  type Release,
  releasedSources,
} from "../../helpers/released_build.ts";
import { leftOut } from "../../helpers/tools.ts";
import { until } from "../../helpers/until.ts";
import { patient, withReplicas } from "../../raft_app/replicas.ts";

class Call {
  readonly args = [undefined, Buffer.from("a")];

  toString(): string {
    return "a call";
  }
}

const command = { args: new Call().args };
const [exact, plain] = [inspect(command), inspect({ args: [null, Uint8Array.of(97)] })];

/** Remembers each form in which it has received `command`, from the log or from a snapshot. */
function machine(): current.StateMachine {
  let forms = new Set<string>();
  return {
    apply: (received) => void forms.add(inspect(received)),
    query: () => [...forms],
    snapshot: () => [forms, command],
    restore: ([stored, received]: [Set<string>, unknown]) => (forms = stored.add(inspect(received))),
  };
}

const options = { machine, snapshotEntries: 1000, electionTimeoutMs: 400 };
const reason = obstacleToReleasedBuilds();

function libraryOf(release: Release): Promise<typeof current> {
  return import(join(releasedSources(release), "src/raft_library.ts"));
}

/** Every replica proposes, and all must have seen only `forms`. */
async function expectForms(replicas: readonly current.Replica[], ...forms: string[]): Promise<void> {
  for (const replica of replicas) expect((await replica.propose(command, patient)).status).not.toBe("notApplied");
  for (const replica of replicas) expect(await replica.read(undefined, patient)).toEqual(forms);
}

for (const [release, form] of variants([[latestRelease, exact]], {
  extended: [
    [release020, plain],
    [release030, exact],
    [release040, exact],
    [release050, exact],
  ],
})) {
  test.skipIf(reason !== null)(
    `commands keep their form in an upgrade from ${release} and a rollback${leftOut(reason)}`,
    () =>
      withReplicas(3, async (start, list) => {
        const old = await libraryOf(release);
        const upgraded = new Set<number>();
        const replicas = await Promise.all(
          [1, 2, 3].map((id) => start(id, { ...options, ...(id === 2 && { snapshotEntries: 2 }) }, old)),
        );
        const once = { ...patient, requestId: "once" };
        await expectForms(replicas, form);
        const outcome = await replicas[0].propose(command, once);
        for (const [at, library] of [
          [0, current],
          [1, current],
          [2, current],
          [2, current],
          [0, old],
          [2, old],
        ] as const) {
          await replicas[at].stop();
          // On Deno, these releases can return from stop() before their client port is free.
          const port = Number(list[at].split(":").at(-1));
          if (!upgraded.has(at)) await until("the port is free", () => portIsFree("127.0.0.1", port));
          upgraded.add(at);
          replicas[at] = await start(at + 1, options, library);
          await expectForms(replicas, form);
          expect(await replicas[at].propose(command, once)).toEqual(outcome);
          if (at === 2 && library === current) await replicas[at].snapshot();
        }
      }),
  );

  test.skipIf(reason !== null)(`an empty replica adopts the encoding of ${release}${leftOut(reason)}`, () =>
    withReplicas(2, async (start, list) => {
      const codec = { ...current.messagePack }; // an application's codec that calls the default codec
      const founder = await start(1, { ...options, codec });
      const early = founder.propose(command, patient);
      const old = await start(2, options, await libraryOf(release));
      expect((await early).status).toBe("applied");
      const joiner = await start(3, { ...options, servers: list[2], join: [old.service] });
      await founder.addLearner(list[2], patient);
      await expectForms([joiner, founder, old], form);
    }),
  );
}

test.skipIf(reason !== null)(
  `the encoding of 0.2.0 survives a recovery, until exactValues is set${leftOut(reason)}`,
  () =>
    withReplicas(1, async (start, _list, directory) => {
      const run = async (starting: Promise<current.Replica>, ...forms: string[]): Promise<void> => {
        await using replica = await starting;
        await expectForms([replica], ...forms);
      };
      await run(start(1, options, await libraryOf(release020)), plain);
      await run(start(1, options), plain);
      await current.recoverReplica({ data: join(directory, "1") });
      await run(start(1, options), plain);
      await run(start(1, { ...options, exactValues: true }), plain, exact);
    }),
);

test("a new or restored cluster has exact values, and accepts an instance with methods", () =>
  withReplicas(1, async (start, [servers], directory) => {
    const [file, data] = [join(directory, "backup"), join(directory, "restored")];
    const first = await start(1, options);
    expect((await first.propose(new Call(), patient)).status).toBe("applied");
    await first.backup(file, patient);
    await first.stop();
    await current.restoreReplica({ file, id: 1, servers, data });
    await expectForms([await start(1, { ...options, data })], exact);
  }));
