/**
 * The tests of the newest release that expect a wrong result or a security hole, or that list everything the release had. Any
 * other difference from that release is a bug in this build. A new release begins with an empty table.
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

const droppedHistory = "An alarm dropped the history even if that could not clear the alarm.";
const newHost = "The advice for a corrupt raft.db demanded a new host, although the other voters can repair the node.";
const compactBefore = (find: string) => [{ find, replace: `await succeed(cluster, "cluster", "compact"); ${find}` }];

export const exceptions: readonly Exception[] = [
  {
    file: "test/e2e/transcripts_test.ts",
    title: "the transcripts hold, and run every command, format and lazily loaded module of the executable",
    corrects: "proa cert revoke reported success for a serial number that identified no certificate.",
    edits: [
      { path: "test/e2e/other_verbs.txt", find: "cert revoke 0A", replace: "cert revoke serial=0A" },
      // This hint lists the parameters of its route, so it grows with each new parameter.
      { path: "test/e2e/routes.txt", find: 'revision, at, count"', replace: 'revision, at, count, search"' },
    ],
  },
  {
    file: "test/long/alarms_test.ts",
    title: "a follower's full disk blocks puts until keys are deleted",
    corrects: droppedHistory,
    runsOnlyCorrected: true,
    edits: compactBefore('await until("node 3 has given space back"'),
  },
  {
    file: "test/long/alarms_test.ts",
    title: "deleting scattered keys on a nearly full disk clears the alarm and frees their space",
    corrects: droppedHistory,
    runsOnlyCorrected: true,
    edits: compactBefore('await until("the garbage is reclaimed"'),
  },
  {
    file: "test/long/generated/round_trips_test.ts",
    title: "keys survive an export, an import and the undo of a delete",
    corrects: "An import stored a key that is named by its lease without that lease, and such a key failed an export.",
    runsOnlyCorrected: true,
    edits: [
      { find: String.raw` or \"$1\" != \"jsonl\"`, replace: "" },
      { find: "count=$(listing |", replace: String.raw`count=$(listing "select(.lease == 0 or \"$1\" != \"env\")" |` },
    ].map((edit) => ({ ...edit, path: "test/long/generated/steps/round_trips.sh" })),
  },
  {
    file: "test/e2e/connection_file_test.ts",
    title: "a user of an --init cluster connects with one file, and one suggested grant ends each denial",
    corrects: "A suggested grant for the space default could reach another space.",
    edits: ["--lock nightly", "--lock once", "read --lock other"].map((grant) => ({
      find: `.toBe("proa role grant app ${grant}")`,
      replace: `.toBe("proa role grant app ${grant} --space default")`,
    })),
  },
  {
    file: "test/cli/windows_test.ts",
    title: "lock is rejected on Windows with the reason",
    corrects: "Nothing was wrong. The test lists the commands that Windows lacked, and proa lock works there.",
    edits: [
      {
        find: "entry, ...args]);",
        replace: 'entry, ...args]); if (name === "lock") return expect(stderr).not.toContain("not supported");',
      },
    ],
  },
  {
    file: "test/client/signals_test.ts",
    title: "the table has every method of the library",
    corrects: "Nothing was wrong. The test lists all methods, and apply is new.",
    edits: [{ find: '"view.statesOf",', replace: '"view.statesOf view.apply client.apply",' }],
  },
  {
    file: "test/long/disk_test.ts",
    title: "P11 mid-log corruption is rejected with exit 9, and a torn tail is recovered",
    corrects: newHost,
    runsOnlyCorrected: true,
    edits: [{ find: "hint: the log of this node cannot be trusted", replace: "hint: .*proa node repair --data" }],
  },
  {
    file: "test/long/segment_repair_test.ts",
    title: "a scrub replaces lost folders, and raises the alarm for a database that it cannot repair",
    corrects: newHost,
    edits: [{ find: "it may exit.*proa cluster remove 3", replace: "it may exit.*proa node repair --data" }],
  },
  {
    file: "test/e2e/spares_test.ts",
    title: "three voters and a spare survive the loss of two hosts, one after the other",
    corrects:
      "A replacement was reported as complete before the spaces had moved. The report now follows the last move.",
    runsOnlyCorrected: true,
    edits: [
      {
        find: "expect(b.log + c.log).toMatch(",
        replace:
          'await until("the report", () => (b.log + c.log).includes("takes its place")); expect(b.log + c.log).toMatch(',
      },
    ],
  },
  {
    file: "test/nightly/runbook_test.ts",
    title: "the manual creates a cluster, replaces a host under writes, and restores all hosts",
    corrects: "The procedure for a restore checked the health once, while the leaders of spaces could still be moving.",
    runsOnlyCorrected: true,
    edits: [
      {
        path: "docs/operating/recovery.md",
        find: "host-c$ proa cluster status --check",
        replace: "host-c$ until proa cluster status --check; do sleep 1; done",
      },
    ],
  },
  {
    file: "test/browser/ui_test.ts",
    title: "the dashboard shows what happens, and does what it is told",
    corrects: "The dashboard of a demo opened on Raft's internals, and its sentences named a node twice.",
    runsOnlyCorrected: true,
    edits: [
      { find: `await page.locator('[data-row="3"]').waitFor();`, replace: "" },
      {
        find: "await linksAreCutAndHealed(page, demo);",
        replace: 'await openView(page, "Raft"); await linksAreCutAndHealed(page, demo);',
      },
      { find: "{lost} is stopped", replace: '{"Node " + leader} is stopped' },
      ...[
        { find: "Select a node or link to inject faults", replace: "To inject faults" },
        { find: "{hostOf(leader)} is the leader", replace: '{"Node " + leader} is the leader' },
        { find: String.raw`/\bnodes? \d/i`, replace: String.raw`/\bnodes? \d(?! is the leader)/i` },
      ].map((edit) => ({ ...edit, path: "test/browser/overview_steps.ts" })),
    ],
  },
  {
    file: "test/browser/access_changes_test.ts",
    title: "the dashboard shows access and changes, and reverts a revision",
    corrects:
      "A command from the dashboard could act on another cluster, and a revert did not name the author of a hotfix.",
    runsOnlyCorrected: true,
    edits: [
      {
        find: 'await textsOf(page.locator("main .head .command"))',
        replace: '(await textsOf(page.locator("main .head .command"))).map((text) => text.split(" --cluster-id")[0])',
      },
      {
        find: '"skip app/later (it has been changed since)"',
        replace: 'expect.stringContaining("skip app/later (it has been changed since)")',
      },
    ],
  },
];
