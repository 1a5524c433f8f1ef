/** Types the guide for Python, Go and curl, and checks what its prose says about locks. Uses Debian's client libraries. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { consoleBlocks, type Step, stepsOf } from "./console_blocks.ts";
import { hostsTest } from "./host_network.ts";
import { applicationSetup, languagePrograms, python, savePrograms } from "./other_languages.ts";
import { type Reader, withReader } from "./reader.ts";

const guide = readFileSync(join(import.meta.dirname, "../../docs/guides/other_languages.md"), "utf8");

hostsTest(
  "Python, Go and curl use a secure cluster as a limited user, and an etcd mutex is a lock of proa",
  languagePrograms,
  ["host-a"],
  (hostOf) =>
    withReader(
      () => hostOf("host-a"),
      async (reader) => {
        await succeed(reader, "proa node start --init --advertise host-a --detach", "host-a");
        await succeed(reader, applicationSetup);
        savePrograms(guide, join(hostOf("host-a").home, "app"));
        const steps = stepsOf(consoleBlocks(guide));
        expect(steps.length).toBeGreaterThan(15);
        for (const step of steps) await followExactly(reader, step);
        await checkMutexWaits(reader);
        await checkOtherLocks(reader);
      },
    ),
);

function succeed(reader: Reader, line: string, host?: string): Promise<string> {
  return reader.follow({ host, line, shown: "" });
}

/** If the page shows output, it shows all of it, and `…` stands for a number. */
async function followExactly(reader: Reader, { host, line, shown }: Step): Promise<void> {
  const isEndless = line.endsWith("service.py");
  const typed = isEndless ? `head -n ${shown.split("\n").length - 1} <(${line} 2>&1)` : line;
  const output = (await succeed(reader, typed, host)).replaceAll("\r", "");
  if (shown === "") return;
  const pattern = shown
    .split("…")
    .map(RegExp.escape)
    .join(String.raw`\d+`);
  if (!new RegExp(`^${pattern}$`).test(output)) expect(output, line).toBe(shown);
}

/** The page shows that `proa lock` respects the mutex. In the other direction, the revisions show who came first. */
async function checkMutexWaits(reader: Reader): Promise<void> {
  await succeed(reader, "proa del app/holder");
  const job = "proa put app/started 1 && proa wait key app/finish && proa put app/holder proa";
  await succeed(reader, `proa lock nightly -- sh -c '${job}' >/dev/null & job=$!`);
  await succeed(reader, "proa wait key app/started");
  await succeed(reader, "./hold & holder=$!");
  await succeed(reader, "proa wait key /proa/lock/nightly/ --prefix --count 2");
  expect(await succeed(reader, "proa locks nightly")).toMatch(/^nightly +held +host-a .*\nnightly +waiting +– /m);
  await succeed(reader, "proa put app/finish 1 && wait $job && proa wait key app/holder --value go");
  await succeed(reader, "kill $holder && wait $holder");
  // The first version since the delete is that of the job, and the second that of the Go program.
  const holder: unknown = JSON.parse(await succeed(reader, "proa get app/holder --json"));
  expect(holder).toMatchObject({ value: "go", version: 2 });
}

/** Only a mutex under `/proa/lock/` excludes `proa lock`, and is covered by `role grant --lock`. */
async function checkOtherLocks(reader: Reader): Promise<void> {
  const tryLock = (name = "nightly"): string => `proa lock ${name} --no-wait -- echo mine || echo busy`;
  const etcdctl = "etcdctl --endpoints host-a:2379 --cacert $PEM/ca.crt --cert $PEM/client.crt --key $PEM/client.key";
  const underMutex = (name: string, line = tryLock()): string => `${etcdctl} lock ${name} -- sh -c '${line}'`;
  const acquire = `from worker import *\nassert client.lock("nightly").acquire()\nos.system("${tryLock()}")`;
  const otherLocks = [underMutex("nightly"), `python3 -c ${quoteWord(acquire)}`];

  expect(await succeed(reader, underMutex("/proa/lock/nightly"))).toBe("busy\n");
  await succeed(reader, `proa lock nightly -- ${python} worker.py`);
  for (const line of otherLocks) expect((await reader.type(line)).output).toContain("etcdserver: permission denied");

  await succeed(reader, "proa role grant app readwrite nightly/ --prefix", "host-a");
  await succeed(reader, "proa role grant app readwrite /locks/nightly", "host-a");
  for (const line of otherLocks) expect(await succeed(reader, line)).toBe("mine\n");

  await succeed(reader, "proa role grant app --lock db.backup", "host-a");
  expect(await succeed(reader, underMutex("/proa/lock/db%2Ebackup", tryLock("db.backup")))).toBe("busy\n");
}
