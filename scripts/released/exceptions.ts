/**
 * The tests of the newest release that expect a wrong result or a security hole. Any other difference from that release is
 * a bug in this build. A new release begins with an empty table.
 */

export interface Exception {
  readonly file: string;
  /** The whole title of the test, which must fail unchanged. */
  readonly title: string;
  /** The wrong result or the hole, as the changelog lists it. */
  readonly corrects: string;
  /** Set if the unchanged test fails only sometimes, or leaves work running that would fail the next test. */
  readonly runsOnlyCorrected?: boolean;
  /** The smallest change with which the test passes. `find` occurs exactly once in `path`, by default the test file. */
  readonly edits: readonly { readonly path?: string; readonly find: string; readonly replace: string }[];
  /** The internal modules with which the test reads the files of the new build. They are replaced by the new modules. */
  readonly forwards?: readonly string[] | undefined;
}

const sharedPeriods = "If jobs with different periods shared a lock, the rarer job was skipped.";

const memoryBudget = "Large requests could exceed the memory limit. The report of a machine now shows their budget.";

const newLevel = "Stored responses could exceed the memory limit. Their eviction needs feature level 8.";

const selfRepair =
  "Corrupt values stayed unnoticed, deleted secrets stayed in files, and a lost certificate stayed valid. The remedies added routes, methods and a field.";

const authors = "The history did not show who had changed a key.";

const views =
  "The dashboard printed secrets in its list of keys, and created a join token at the first click. It now has views.";

/** The advice changes no exit status. */
const noBackups = "Doctor passed a cluster without backups in silence. It now advises on them.";

/** Some tests read the level or the files of a new cluster with the released sources. Level 8 keeps the layout of `raft.db`. */
const knowLevel = { path: "src/wire/level.ts", find: "segments: 7,", replace: "segments: 7, eviction: 8," };

/** The exceptions for the tests of one file that the same edits correct. */
function shared(
  file: string,
  corrects: string,
  edits: Exception["edits"],
  ...titles: readonly string[]
): readonly Exception[] {
  return titles.map((title, at) => ({ file, title, corrects, edits: at === 0 ? edits : [] }));
}

/** Snapshots of level 8 have authors, which the released modules `forwards` cannot read. */
function forNewSnapshots(
  { forwards, edits = [] }: Pick<Exception, "forwards"> & Partial<Pick<Exception, "edits">>,
  file: string,
  ...titles: readonly string[]
): readonly Exception[] {
  return shared(file, `${authors} Snapshots of feature level 8 have a new format.`, edits, ...titles).map(
    (exception) => ({ ...exception, forwards }),
  );
}

const open = (view: string): string => `await page.getByRole("link", { name: "${view}", exact: true }).click();\n`;
const click = (name: string): string => `await page.getByRole("button", { name: "${name}", exact: true }).click();\n`;
const before = (find: string, step: string) => ({ find, replace: step + find });

function forNewLevel(file: string, ...titles: readonly string[]): readonly Exception[] {
  return shared(file, newLevel, [knowLevel], ...titles);
}

export const exceptions: readonly Exception[] = [
  {
    file: "test/long/disk_test.ts",
    title: "P11 mid-log corruption is rejected with exit 9, and a torn tail is recovered",
    corrects: "The hint for a corrupt log demanded a new host. It now names the command that repairs the node.",
    edits: [{ find: "hint: the log of this node cannot be trusted", replace: "hint: .*proa node repair --data" }],
  },
  ...Object.entries({
    "a follower's full disk blocks puts until keys are deleted": 'await until("node 3 has given space back"',
    "deleting scattered keys on a nearly full disk clears the alarm and frees their space":
      'await until("the garbage is reclaimed"',
  }).map(([title, find]) => ({
    file: "test/long/alarms_test.ts",
    title,
    corrects: "A disk that another program had filled cost the history, although that could not clear the alarm.",
    runsOnlyCorrected: true,
    edits: [{ find, replace: `await succeed(cluster, "cluster", "compact"); ${find}` }],
  })),
  {
    file: "test/client/once_per_test.ts",
    title: "after the duration has changed, a period runs unless the last run began in it",
    corrects: `${sharedPeriods} A run now claims only its own period.`,
    edits: [
      { find: "await ran(hourMs)]).toEqual([true, false])", replace: "await ran(hourMs)]).toEqual([true, true])" },
    ],
  },
  {
    file: "test/client/once_per_test.ts",
    title: "reads the sample of the stored record, and writes the same fields",
    corrects: `${sharedPeriods} The record has one more field, for the claims of the other periods.`,
    edits: [
      {
        find: "Object.keys(JSON.parse(sample))",
        replace: 'Object.keys(JSON.parse(sample)).concat("claims")',
      },
    ],
  },
  {
    file: "test/client/signals_test.ts",
    title: "the table has every method of the library",
    corrects: `A watch could miss a write of its own client. The fix added a private method, and the test lists those too. ${selfRepair}`,
    edits: [
      {
        find: "view.entryOf",
        replace:
          "view.entryOf view.statesOf admin.erase admin.scrub admin.runFileTask admin.certificates admin.addCertificate admin.revokeCertificate",
      },
    ],
  },
  ...shared(
    "test/e2e/doctor_test.ts",
    noBackups,
    [{ find: "list: findings.map(", replace: 'list: findings.filter(({ check }) => check !== "backups").map(' }],
    "doctor detects problems with certificates, descriptors, disk space, clocks, disk latency and builds",
    "doctor detects mismatched transports and cluster keys",
    "doctor detects exposed unauthenticated ports, and needs credentials once auth is enabled",
  ),
  ...shared(
    "test/long/segment_repair_test.ts",
    "Nodes with different corrupt values refused requests. At level 8, only a lost file needs a snapshot.",
    [
      { find: 'id).includes("replica repaired") &&', replace: 'id).includes(" repaired") &&' },
      {
        find: "() => !existsSync(path))",
        replace: '() => !existsSync(path) || !cluster.log(id).includes("replica repaired"))',
      },
      { find: 'log(2).includes("replica repaired")', replace: 'log(2).includes(" repaired")' },
      { find: 'log(1).includes("replica repaired")', replace: 'log(1).includes(" repaired")' },
      {
        find: '[space.corrupt(1, "a"), space.corrupt(2, "b")]',
        replace: '[space.corrupt(1, "c", "truncated"), space.corrupt(2, "b", "truncated")]',
      },
      { find: '"kv/a")).toContain("DATA_CORRUPT")', replace: '"kv/c")).toContain("DATA_CORRUPT")' },
    ],
    "a follower in default serves a read of a flipped value from a peer, and is repaired under writes",
    "a leader in default serves a read of a flipped value from a peer, and is repaired under writes",
    "a node in default that starts with a flipped log payload is repaired",
    "a leader that cannot send a corrupt entry to a follower hands over, and both catch up",
    "a leader that meets a corrupt value in a snapshot hands over, and both catch up",
    "a watch and a transaction that meet a corrupt value complete",
    "the alarm lasts across a restart until a healthy voter returns, and the corrupt node stays in the quorum",
    "etcd ranges that meet a corrupt value are served",
  ).map((exception) => ({ ...exception, runsOnlyCorrected: exception.title.includes("flipped") })),
  {
    file: "test/e2e/lock_entries_test.ts",
    title: "a large range is deleted in one revision around a long queue, without being listed",
    corrects:
      "A range delete took etcd's service registrations for locks. It now reads their values, in further requests.",
    edits: [
      {
        find: String.raw`/GET \/v1\/kv/g)?.length).toBe(1)`,
        replace: String.raw`/GET \/v1\/kv.*limit=10000/g)?.length).toBe(1)`,
      },
    ],
  },
  {
    file: "test/e2e/members_test.ts",
    title: "three nodes replace three others in one change, and removed nodes cannot rejoin",
    corrects:
      "A removal could drop the only intact copy of a value. It now warns if a remaining node is still starting, and exits with 0.",
    runsOnlyCorrected: true,
    edits: [
      before(
        'expect((await cluster.proa(["cluster", "set", "4,5,7"]))',
        "for (const id of [4, 5, 6]) await cluster.caughtUpUnderLoad(id);\n",
      ),
    ],
  },
  {
    file: "test/e2e/transcripts_test.ts",
    title: "the transcripts hold, and run every command, format and lazily loaded module of the executable",
    corrects: `${memoryBudget} ${newLevel} ${selfRepair} ${views}`,
    edits: [
      {
        path: "test/e2e/transcript.ts",
        ...before(
          "const [A, B, C, D] =",
          `const { until } = await import("../helpers/until.ts");
          await until("level 8", async () => (await cluster.statuses()).every((status) => status?.level.agreed === 8));\n`,
        ),
      },
      { path: "test/e2e/routes.txt", find: 'revision, at"', replace: 'revision, at, count"' },
      { path: "test/e2e/verbs.txt", find: "feature level 7 already", replace: "feature level 8 already" },
      { path: "test/e2e/verbs.txt", find: '"before":7,"after":7', replace: '"before":8,"after":8' },
      {
        path: "test/e2e/routes.txt",
        find: '"limit_bytes":"disk"',
        replace: '"limit_bytes":"work":"used_bytes":"limit_bytes":"waits":"largest":"disk"',
      },
      {
        path: "test/e2e/routes.txt",
        find: '"/v1/compact":{',
        replace: '"/v1/compact":{\n"/v1/erase":{\n"/v1/digest":{',
      },
      {
        path: "test/e2e/routes.txt",
        find: '"/v1/level":{',
        replace: '"/v1/certificates":{\n"/v1/certificates/revocations":{\n"/v1/scrub":{\n"/v1/level":{',
      },
    ],
  },
  {
    file: "test/long/protocols/rest/openapi_test.ts",
    title: "real responses match the OpenAPI document and cover everything in it",
    corrects: `Running commands took a new cluster for their own. The status now has a lineage. ${memoryBudget} ${selfRepair}`,
    edits: [
      {
        path: "test/protocols/rest/described_api.ts",
        find: "await response.clone().json()",
        replace:
          'JSON.parse(await response.clone().text(), (key, value) => (["lineage", "work", "scrub"].includes(key) ? undefined : value))',
      },
    ],
  },
  ...forNewSnapshots(
    { forwards: ["src/recovery/survivor.ts", "src/runtime/bun.ts"] },
    "test/long/interrupted_recovery_test.ts",
    "an interrupted restore, recovery or repair loses nothing and can be repeated",
  ),
  ...forNewSnapshots(
    {
      forwards: [
        "src/store/mod.ts",
        "src/server/store_node.ts",
        "src/server/library_options.ts",
        "src/runtime/bun.ts",
        "src/storage/mod.ts",
        "src/storage/sqlite.ts",
        "test/storage/memory_disk.ts",
      ],
      edits: [
        {
          find: "import { MemorySegments, ",
          replace: 'import { MemoryDisk as MemorySegments } from "./memory_disk.ts";\nimport { ',
        },
      ].map((edit) => ({ ...edit, path: "test/storage/crash_scenarios.ts" })),
    },
    "test/long/segment_crash_test.ts",
    "a crash in an append, a checkpoint or a reclamation loses nothing",
    "a crash in the switch to feature level 7 loses nothing",
    "a follower that crashes while it installs a snapshot has its old state or the new one",
  ),
  ...forNewLevel(
    "test/long/server/moves_test.ts",
    "a new cluster starts at the current feature level while a founding member is late",
  ),
  {
    file: "test/long/manual_test.ts",
    title: "the examples in docs/guides/keys.md print their documented output",
    corrects: `${authors} The table at a terminal has a column for that.`,
    edits: [
      { find: "TIME                  OP", replace: "TIME                  AUTHOR       OP" },
      ...["31:12Z", "30:41Z", "30:05Z"].map((time) => ({ find: `${time}  put`, replace: `${time}  (no author)  put` })),
    ].map((edit) => ({ ...edit, path: "docs/guides/keys.md" })),
  },
  ...shared(
    "test/browser/ui_test.ts",
    views,
    [
      before('await focusFollowsForms(page, [["Put a key"', open("Keys")),
      before('await page.locator("pre", { hasText: "1" })', click("Show")),
      before('["Add a node", "id"', `]);\n${open("Overview")}await focusFollowsForms(page, [`),
      { find: '["Remove", "Planned change", "Cancel"],', replace: "" }, // the button names its host
      before("await lateLeaseShowsItsTime(page, new", open("Keys")),
      before("await spacesAreEntered(page, demo)", open("Overview")),
      before(`await page.locator('[data-row="3"]').waitFor({ state`, open("Raft")),
      { find: '"?space=team-a"', replace: '"?view=raft&space=team-a"' },
      before("const hosts = page.getByRole", open("Overview")),
      before('await page.getByRole("log")', open("Raft")),
      {
        find: `await page.locator('[data-key="from/shell"]').click();\n  await page.locator("pre", { hasText: "other" })`,
        replace: `${open("Keys")}await page.locator('[data-key="from/shell"]').click();\n${click("Show")}await page.locator("pre", { hasText: "other" })`,
      },
      { find: `page.locator('[data-space="default"]').innerText()`, replace: 'page.getByRole("banner").innerText()' },
      { find: "toContain(`Node ${leader}`)", replace: "toContain(`Node ${leader} is the leader`)" },
      before("const address = page.url();", open("Raft")),
      { find: "`?space=${encode", replace: "`&space=${encode" },
      before('await page.locator(".plan:focus"', click("Create a join token")),
      before('await page.getByLabel("At"', open("Keys")),
    ],
    "the dashboard shows what happens, and does what it is told",
    "proa ui names a refused certificate, and continues when its context is imported again",
  ),
];
