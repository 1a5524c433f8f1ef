/** The directories and backups of `proa/raft` open whole, and their clusters keep the encoding of their values. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { inspect } from "node:util";
import { recoverReplica, type Replica, restoreReplica, type StateMachine } from "../../../src/raft_library.ts";
import { samplePath, unpackSample } from "../../helpers/samples.ts";
import { patient, withReplicas } from "../../raft_app/replicas.ts";

/** Each sample has the commands 1 to 12. The first is in its snapshot, and the last in its log. Both have a request id. */
const stored = 12;
const exact = (n: number) => ({ n, args: [undefined, Buffer.from("a")] });
const plain = (n: number) => ({ n, args: [null, Uint8Array.of(97)] });
const commands = (count: number, form: (n: number) => object) => Array.from({ length: count }, (_, at) => form(at + 1));

function machine(): StateMachine {
  let seen: unknown[] = [];
  return {
    apply: (command) => seen.push(command),
    query: () => seen.map((command) => inspect(command)),
    snapshot: () => seen,
    restore: (state: unknown[]) => void (seen = state),
  };
}

/** `inspect` tells a Buffer from a Uint8Array. */
async function expectCommands(replica: Replica, expected: readonly object[]): Promise<void> {
  expect(await replica.read(undefined, patient)).toEqual(expected.map((command) => inspect(command)));
}

test.each([
  ["0.2.0", plain],
  ["0.3.0", exact],
  ["0.7.0", exact],
])("three replicas of %s keep their commands, request ids and encoding, and a new replica adopts it", (release, form) =>
  withReplicas(3, async (start, list, directory) => {
    unpackSample(`${release}/replicas.tar.gz`, directory);
    const replicas = await Promise.all([1, 2, 3].map((id) => start(id, { machine, data: join(directory, `r${id}`) })));
    for (const replica of replicas) await expectCommands(replica, commands(stored, form));
    for (const n of [1, stored])
      expect(await replicas[1].propose(exact(n), { ...patient, requestId: `request-${n}` })).toMatchObject({
        result: n,
      });

    replicas.push(await start(4, { machine, servers: list[3], join: [replicas[0].service] }));
    await replicas[0].addLearner(list[3], patient);
    for (const [at, replica] of replicas.entries()) await replica.propose(exact(stored + at + 1), patient);
    for (const replica of replicas) await expectCommands(replica, commands(stored + replicas.length, form));
  }),
);

test("the encoding of 0.2.0 survives a recovery, until exactValues is set", () =>
  withReplicas(1, async (start, [servers], directory) => {
    unpackSample("0.2.0/replicas.tar.gz", directory);
    const data = join(directory, "r1");
    await recoverReplica({ data, servers });
    const expected = commands(stored, plain);
    for (const [exactValues, form] of [
      [undefined, plain],
      [true, exact],
    ] as const) {
      await using replica = await start(1, { machine, data, exactValues });
      await replica.propose(exact(0), patient);
      expected.push(form(0));
      await expectCommands(replica, expected);
    }
  }));

test("the backup of a replica of 0.7.0 is restored", () =>
  withReplicas(1, async (start, [servers], directory) => {
    await restoreReplica({ file: samplePath("0.7.0/replica.snapshot"), id: 1, servers, data: join(directory, "1") });
    await expectCommands(await start(1, { machine }), commands(stored, exact));
  }));
