/** Replicas of this build beside those of the previous release. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { inspect } from "node:util";
import * as current from "../../../src/raft_library.ts";
import { Writers } from "../../cluster/writers.ts";
import { obstacleToReleasedBuilds, releasedSources } from "../../helpers/released_build.ts";
import { leftOut } from "../../helpers/tools.ts";
import { patient, withReplicas } from "../../raft_app/replicas.ts";

class Call {
  readonly args = [undefined, Buffer.from("a")];

  toString(): string {
    return "a call";
  }
}

const command = { args: new Call().args };
const exact = inspect(command);

/** Remembers each key, and each form in which it has received `command`, from the log or from a snapshot. */
function machine(): current.StateMachine {
  let state = { forms: new Set<string>(), keys: new Set<string>() };
  return {
    apply: (received) =>
      void (typeof received === "string" ? state.keys.add(received) : state.forms.add(inspect(received))),
    query: (name: "forms" | "keys") => [...state[name]],
    snapshot: () => [state, command],
    restore: ([stored, received]: [typeof state, unknown]) => (state = stored).forms.add(inspect(received)),
  };
}

const options = { machine, snapshotEntries: 1000, electionTimeoutMs: 400 };
const reason = obstacleToReleasedBuilds();

/** Every replica proposes, and all must have seen only the exact form. */
async function expectExactForm(replicas: readonly current.Replica[]): Promise<void> {
  for (const replica of replicas) expect((await replica.propose(command, patient)).status).not.toBe("notApplied");
  for (const replica of replicas) expect(await replica.read("forms", patient)).toEqual([exact]);
}

test.skipIf(reason !== null)(
  `an upgrade and a rollback keep every applied command and its form${leftOut(reason)}`,
  () =>
    withReplicas(3, async (start) => {
      const released: typeof current = await import(join(releasedSources(), "src/raft_library.ts"));
      const startWith = (library: typeof current, at: number) =>
        start(at + 1, { ...options, ...(at === 1 && { snapshotEntries: 10 }) }, library);
      const replicas = await Promise.all([0, 1, 2].map((at) => startWith(released, at)));
      await expectExactForm(replicas);
      const once = { ...patient, requestId: "once" };
      const outcome = await replicas[0].propose(command, once);
      const isApplied = ({ status }: { status: string }): boolean => status === "applied";
      await using writers = new Writers(
        replicas.map((_, at) => (key) => replicas[at].propose(key, patient).then(isApplied, () => false)),
      );
      for (const library of [current, released]) {
        for (const at of replicas.keys()) {
          await writers.during(replicas[at].stop());
          replicas[at] = await startWith(library, at);
          await writers.progress();
          await expectExactForm(replicas);
          expect(await replicas[at].propose(command, once)).toEqual(outcome);
          if (at === 2) await replicas[at].snapshot();
        }
      }
      const acknowledged = await writers.stop();
      for (const replica of replicas)
        expect(await replica.read("keys", patient)).toEqual(expect.arrayContaining([...acknowledged]));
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
    await expectExactForm([await start(1, { ...options, data })]);
  }));
