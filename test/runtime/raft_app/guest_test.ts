/** A replica shares its process with a program: the event loop, errors, timers and notifications. */
import { expect, test } from "bun:test";
import type { AppliedCommand } from "../../../src/raft_library.ts";
import { SlowSteps, timersLeftBy } from "../../helpers/timers.ts";
import { Journal } from "../../raft_app/journal.ts";
import { patient, withReplicas } from "../../raft_app/replicas.ts";

test("a burst of slow commands, listeners and queries leaves time for the event loop", () =>
  withReplicas(1, async (start) => {
    const slow = new SlowSteps();
    const machine = () => ({ apply: slow.step, query: slow.step, snapshot: () => 0, restore() {} });
    const replica = await start(1, { machine, onApplied: slow.step });
    const outcomes = await Promise.all(Array.from({ length: 100 }, (_, n) => replica.propose(n, patient)));
    await Promise.all(Array.from({ length: 100 }, () => replica.read(0, patient)));
    expect(outcomes.map((outcome) => "sequence" in outcome && outcome.sequence)).toEqual(outcomes.map((_, n) => n + 1));
    expect(slow.longestRun).toBeLessThan(25);
  }));

test("no timer remains after replicas have stopped", async () => {
  expect(await timersLeftBy("replicas")).toBe("0 timers\n");
});

test("onApplied tells replayed commands from new ones, and onRestored reports those that a snapshot covers", () =>
  withReplicas(1, async (start) => {
    const events: string[] = [];
    const options = {
      snapshotEntries: 1000,
      onApplied: ({ command, result, sequence, isReplay }: AppliedCommand) =>
        events.push(`${sequence} ${command} ${result}${isReplay ? " replay" : ""}`),
      onRestored: ({ sequence }: { sequence: number }) => events.push(`restored ${sequence}`),
    };
    const first = await start(1, options);
    await first.propose("a", patient);
    expect((await first.snapshot()).index).toBe(first.status().applied_index);
    for (const line of ["reject", "b", "b"]) await first.propose(line, { ...patient, requestId: line });
    await first.stop();
    await (await start(1, options)).propose("c", patient);
    expect(events).toEqual(["1 a 1", "3 b 2", "restored 1", "3 b 2 replay", "4 c 3"]);
  }));

test("a listener may use and stop its replica", () =>
  withReplicas(1, async (start) => {
    const journal = new Journal();
    const reads: Promise<unknown>[] = [];
    const onApplied = ({ command }: AppliedCommand): void => {
      reads.push(replica.read(0, { consistency: "stale" }));
      void (command === "a" ? replica.propose("b", patient) : replica.stop());
    };
    const replica = await start(1, { machine: () => journal, onApplied });
    await replica.propose("a", patient);
    await replica.closed;
    expect(await reads[0]).toContain("a");
    expect(journal.lines).toEqual(["a", "b"]);
  }));
