/** Replicas of this build beside those of the previous release. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { inspect } from "node:util";
import * as current from "../../../src/raft_library.ts";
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

function releasedLibrary(): Promise<typeof current> {
  return import(join(releasedSources(), "src/raft_library.ts"));
}

/** Every replica proposes, and all must have seen only `forms`. */
async function expectForms(replicas: readonly current.Replica[], ...forms: string[]): Promise<void> {
  for (const replica of replicas) expect((await replica.propose(command, patient)).status).not.toBe("notApplied");
  for (const replica of replicas) expect(await replica.read(undefined, patient)).toEqual(forms);
}

test.skipIf(reason !== null)(`commands keep their form in an upgrade and a rollback${leftOut(reason)}`, () =>
  withReplicas(3, async (start) => {
    const old = await releasedLibrary();
    const replicas = await Promise.all(
      [1, 2, 3].map((id) => start(id, { ...options, ...(id === 2 && { snapshotEntries: 2 }) }, old)),
    );
    const once = { ...patient, requestId: "once" };
    await expectForms(replicas, exact);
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
      replicas[at] = await start(at + 1, options, library);
      await expectForms(replicas, exact);
      expect(await replicas[at].propose(command, once)).toEqual(outcome);
      if (at === 2 && library === current) await replicas[at].snapshot();
    }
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
