/** The pure parts of the Changes view: its list, its diffs, its commands and the preview of a revert. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { commands } from "../../cli/commands/index.ts";
import { traitsOf } from "../../cli/parser/command.ts";
import { differences } from "../../src/client/keys/differences.ts";
import { expectedResults, revert } from "../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../src/client/keys/revert_store.ts";
import { entriesOf, type HistoryPage, type Item, withNewer } from "../../src/ui/page/changes/change_feed.ts";
import { connectedParts } from "../../src/ui/page/controls/page_commands.ts";
import { kvCommand, revisionCommand } from "../../src/ui/page/keys/key_commands.ts";
import { valueDiff } from "../../src/ui/page/changes/value_diff.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { commandProblem } from "../helpers/command_problem.ts";
import { optionWords } from "../../src/lib/text/shell_quote.ts";
import { type Hint, hintText, proa } from "../../src/lib/errors.ts";
import { coversAllSpaces } from "../../src/lib/messages/connected_command.ts";

function pageOf(revisions: readonly number[], cursor: { below?: number; skip?: number } = {}): HistoryPage {
  return {
    ...{ revision: 1000, compacted_revision: 0, applied: 1, more: "below" in cursor, ...cursor },
    revisions: revisions.map((revision) => ({
      revision,
      author: null,
      events: [{ type: "delete", key: "a", mod_revision: revision }],
    })),
  };
}

test("a page that ends inside a listed revision continues below that revision", () => {
  const { entries, next } = entriesOf(pageOf([9, 7], { below: 8, skip: 500 }), { after: 2 });
  expect(entries.map(({ continues }) => continues)).toEqual([false, true]);
  expect(next).toEqual({ below: 7, after: 2 });
});

test("a page that ends inside a revision without a match so far continues in that revision", () => {
  for (const revisions of [[], [9]])
    expect(entriesOf(pageOf(revisions, { below: 8, skip: 500 }), {}).next).toEqual({ below: 8, skip: 500 });
});

test("new revisions replace the oldest revisions of a long list with a gap", () => {
  const from = (newest: number, length: number): readonly Item[] =>
    entriesOf(pageOf(Array.from({ length }, (_, at) => newest - at)), {}).entries;
  expect(withNewer(from(100, 50), from(110, 10))).toEqual(from(110, 60));
  expect(withNewer(from(500, 195), from(510, 10))).toEqual([
    ...from(510, 199),
    { kind: "gap", cursor: { below: 312 } },
  ]);
  expect(withNewer(from(500, 300), from(510, 10))).toHaveLength(300); // the user has asked for these
});

const side = (value: string | Uint8Array) => ({ value: Buffer.from(value), lease: 0 });

test("a diff describes binary, empty, equal and very large values, and escapes control characters", () => {
  expect(valueDiff(side(Uint8Array.of(0xff)), side("")).lines).toEqual(["-(binary, 1 B)", "+(empty)"]);
  expect(valueDiff(side("a"), side("a")).lines).toEqual(["@ same value"]);
  expect(valueDiff(null, side("a\x1b\tb\r\n")).lines).toEqual(["+a\\x1B\tb\\r"]);
  expect(valueDiff(null, side("👩\u200d💻 a\u200db 😀\u200d😀")).lines).toEqual([
    "+👩\u200d💻 a\\xE2\\x80\\x8Db 😀\\xE2\\x80\\x8D😀",
  ]);
  expect(valueDiff(side("\n".repeat(7 << 20)), null)).toEqual({
    lines: ["-(too large to compare, 7 MiB)"],
    isShortened: true,
  });
});

test("a diff has a bounded number of bounded lines", () => {
  const numbers = (first: number): string => Array.from({ length: 100_000 }, (_, at) => first + at).join("\n");
  const many = valueDiff(side(numbers(0)), side(numbers(100_000)));
  expect([many.lines.length, many.isShortened]).toEqual([400, true]);
  expect(many.lines).toContain("+100000");
  const long = valueDiff(side("a".repeat(1 << 20)), side("b"));
  expect([long.lines.map(({ length }) => length), long.isShortened]).toEqual([[1001, 2], true]);
});

test("a command quotes its key, and encodes a key that cannot be typed", () => {
  const cases = [
    [{ prefix: "" }, "--prefix '' --rev 4 --until 5 --allow-empty-prefix"],
    [{ prefix: "a b'$(c)" }, "--prefix 'a b'\\''$(c)' --rev 4 --until 5"],
    [{ prefix: "-a", space: "x" }, "--prefix=-a --rev 4 --until 5 --allow-unseparated-prefix --space x"],
    [{ prefix: "a\xff" }, "--prefix a%FF --rev 4 --until 5 --key-encoding percent"],
    [{ key: "a\nb" }, "a%0Ab --rev 4 --until 5 --key-encoding percent"],
    [{ key: "--yes", space: "x" }, "--rev 4 --until 5 --space x -- --yes"],
  ] as const;
  for (const [part, words] of cases) {
    const scope = { space: "default", key: null, prefix: "", ...part };
    expect(hintText(revisionCommand("revert", scope, 5))).toBe(`proa kv revert ${words}`);
    const others = [revisionCommand("diff", scope, 5), kvCommand("history", scope, optionWords("author", "-a b"))];
    for (const line of [`proa kv revert ${words}`, ...others.map((command) => hintText(command))])
      expect([line, commandProblem(line.slice("proa ".length))]).toEqual([line, null]);
  }
});

test("a command names the page's cluster and space, and its key stays the same", () => {
  const connected = (hint: Hint): string => hintText(connectedParts(hint, [["--context", "c"]], null));
  for (const key of ["a", "it's proa kv get --space x", "--space", "a -e b"]) {
    const command = revisionCommand("revert", { space: "default", key, prefix: "" }, 5);
    expect(connected(command)).toBe(hintText(command).replace("--until 5", "--until 5 --space default --context c"));
  }
  expect(connected(proa`locks --space x`)).toBe("proa locks --space x --context c");
  expect(connected([proa`node stop`, ", then ", proa`cluster remove 3`])).toBe(
    "proa node stop, then proa cluster remove 3 --context c",
  );
});

test("each command of the page and of the doctor gets the flags that it takes", () => {
  const sources = ["ui/page", "doctor"].flatMap((folder) => {
    const path = join(import.meta.dirname, "../../src", folder);
    return readdirSync(path, { recursive: true, encoding: "utf8" }).flatMap((name) =>
      /\.tsx?$/.test(name) ? readFileSync(join(path, name), "utf8") : [],
    );
  });
  const code = sources.join("\n");
  const printed = commands.filter(
    ({ path }) => path[0] === "kv" || new RegExp(`proa\`${path.join(" ")}\\b`).test(code),
  );
  expect(printed.length).toBeGreaterThan(40);
  for (const declared of printed) {
    const line = hintText(connectedParts(proa`${declared.path}`, [["--context", "c"]], "aaaaaa"));
    const isClient = traitsOf(declared).connects && declared.path.join(" ") !== "node repair" && line !== "proa ui";
    expect([line, line.includes("--context")]).toEqual([line, isClient]);
    expect([line, line.includes("--cluster-id")]).toEqual([line, isClient && declared.readsOnly !== true]);
    expect([line, line.includes("--space")]).toEqual([
      line,
      isClient && declared.inSpace === true && !coversAllSpaces(proa`${declared.path}`),
    ]);
  }
});

test("the preview of a revert predicts the outcome of every key", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const grant = async (): Promise<number> => (await client.lease.grant({ ttlMs: 600_000 })).id;
    const leases = { none: undefined, live: await grant(), ended: await grant() };
    const states = ["", "1", "2", "1 live"];
    const rows = [...states, "1 ended"].flatMap((old) =>
      states.flatMap((changed) => [null, ...states].map((now) => [old, changed, now])),
    );
    const write = async (column: number): Promise<number> => {
      const writes = rows.flatMap((row) => {
        const state = row[column];
        if (state === null) return [];
        const key = JSON.stringify(row);
        return state === ""
          ? client.delete(key)
          : client.put(key, state[0], { lease: leases[state.slice(2) || "none"] });
      });
      await Promise.all([...writes, client.put("/proa/lock/job/1", String(column))]);
      return client.revision();
    };
    const span = { from: await write(0), until: await write(1) };
    await client.lease.revoke(leases.ended);
    await write(2);
    const changes = await Array.fromAsync(differences(client, {}, span, { leases: true }));
    const predicted = new Map<string, string>();
    for await (const { key, outcome } of expectedResults(revertStoreOf(client), changes))
      predicted.set(Buffer.from(key).toString(), outcome);
    const results = await Array.fromAsync(revert(revertStoreOf(client), changes));
    expect(predicted).toEqual(new Map(results.map(({ key, outcome }) => [Buffer.from(key).toString(), outcome])));
    expect(new Set(predicted.values()).size).toBe(7);
  }));
