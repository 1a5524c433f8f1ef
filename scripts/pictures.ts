/**
 * Takes the two pictures of the README from the built executable. Needs Chromium, and root on Linux: the nodes run in
 * namespaces of their own, where they have host names and the default ports, and where no process outlives this script.
 *
 *     npm run pictures [-- DIRECTORY]
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { browserIsMissing, type Page, withPage } from "../test/browser/browser.ts";
import { openView } from "../test/browser/controls.ts";
import { enterNamespaces } from "../test/e2e/namespaces.ts";
import { PATH } from "../test/helpers/binary.ts";
import { execFileSync, spawn } from "../test/helpers/child_process.ts";
import { firstOutput } from "../test/helpers/first_output.ts";
import { run } from "../test/helpers/run.ts";
import { inTempDirectory } from "../test/helpers/temp_directory.ts";

/** The options of a process that runs in the home directory of a host. */
interface Home {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
}

/** The README shows each picture at half the width of its page, where the text of a wider window is too small. */
const size = { width: 1000, height: 685 };

const target = resolve(process.argv[2] ?? join(import.meta.dirname, "..", "docs"));

if (browserIsMissing !== null) throw new Error(`Cannot take the pictures: ${browserIsMissing}`);
enterNamespaces(import.meta.filename);
await inTempDirectory((directory) =>
  withPage("about:blank", async (page) => {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme: "light", reducedMotion: "reduce" });
    await withSecureCluster(directory, (home) => takeChanges(page, home));
    await takeRaft(page, createHome(directory, "laptop"));
  }),
);

/** Runs `body` on the first of three hosts. */
async function withSecureCluster(directory: string, body: (home: Home) => Promise<void>): Promise<void> {
  const hostsFile = join(directory, "hosts");
  writeFileSync(hostsFile, "127.0.0.1 localhost\n127.0.0.2 host-a\n127.0.0.3 host-b\n127.0.0.4 host-c\n");
  execFileSync("mount", ["--bind", hostsFile, "/etc/hosts"]);
  const start = (name: string): string =>
    `proa node start --detach --advertise ${name} --listen ${name} --listen-client ${name}`;
  const first = createHome(directory, "host-a");
  const homes = [first];
  try {
    const token = await shell(first, `${start("host-a")} --init | grep -o 'proa1-[^ ]*'`);
    for (const name of ["host-b", "host-c"]) {
      const home = createHome(directory, name);
      homes.push(home);
      await shell(home, `PROA_JOIN_TOKEN=${token} ${start(name)} --join host-a`);
    }
    await body(first);
  } finally {
    for (const home of homes) await run("proa", ["node", "stop"], home);
  }
}

/** Two deployments and a hotfix, with the diffs of the second deployment. */
async function takeChanges(page: Page, home: Home): Promise<void> {
  await shell(home, "proa role add app; proa role grant app readwrite app/ --prefix");
  for (const user of ["ci-deploy", "on-call"])
    await shell(home, `proa user add ${user} --role app --no-password; proa context export --for ${user} > ${user}`);
  const runAs = (user: string, line: string): Promise<string> =>
    shell(home, `PROA_CONNECTION="$(base64 -w0 ${user})" ${line}`);
  const deploy = (settings: string, message: string): Promise<string> => {
    writeFileSync(join(home.cwd, "app.yaml"), settings);
    return runAs("ci-deploy", `proa kv apply app.yaml --prefix app/ --message '${message}'`);
  };
  await deploy("db: { host: db1.internal, pool: 20 }\nlog_level: info", "Add the settings of the shop");
  await deploy("db: { host: db2.internal, pool: 50 }\nlog_level: info", "Move to the new database");
  await runAs("on-call", "proa kv put app/log_level debug --message 'Trace the slow checkout'");

  const ui = spawn("proa", ["ui", "--port", "0", "--print"], home);
  try {
    const address = new URL((await firstOutput(ui.stdout)).trim());
    address.search = "?view=changes&prefix=app/";
    await page.goto(address.href);
    const deployment = page.locator("[data-revision]", { hasText: "Move to the new database" });
    await deployment.getByRole("button", { name: "Show all diffs" }).click();
    await save(page, "changes.png", ["Healthy", "Signed in as root", "by on-call", "+db2.internal", "+50", "Revert…"]);
    await page.goto("about:blank");
  } finally {
    ui.kill("SIGINT");
  }
}

/** A demo whose first leader has crashed and returned. */
async function takeRaft(page: Page, home: Home): Promise<void> {
  try {
    await shell(home, "proa demo up");
    await page.goto(await shell(home, "proa ui --print"));
    await openView(page, "Raft");
    const write = "for count in 1 2 3 4 5; do proa kv put visits $count; done";
    await shell(home, `${write}; proa demo kill leader; ${write}; proa demo up`);
    await page.locator("tr.follower button").nth(1).click();
    await save(page, "dashboard.png", ["Healthy", "Commit", "Isolate", "Make leader", "What happened"]);
  } finally {
    await run("proa", ["demo", "down"], home);
  }
}

/** Fails unless each of the `expected` texts is within the picture, and no path of this machine is on the page. */
async function save(page: Page, name: string, expected: readonly string[]): Promise<void> {
  for (const text of expected) {
    const box = await page.getByText(text).filter({ visible: true }).first().boundingBox();
    if (box === null || box.y < 0 || box.y + box.height > size.height)
      throw new Error(`Cannot take ${name}: "${text}" is outside the window`);
  }
  const path = /(?<!\S)\/[\w.-]+\/\S*/.exec(await page.locator("body").innerText());
  if (path !== null) throw new Error(`Cannot take ${name}: the page shows the path ${path[0]}`);
  await page.mouse.move(0, 0);
  await page.screenshot({ path: join(target, name), caret: "initial" }); // hiding the caret would violate the CSP
  console.log(`wrote ${join(target, name)}`);
}

function createHome(directory: string, name: string): Home {
  const cwd = join(directory, name);
  mkdirSync(cwd);
  return { cwd, env: { PATH, HOME: cwd, PROA_TIMEOUT: "30s" } };
}

/** Runs commands that must succeed, and returns their output. */
async function shell(home: Home, line: string): Promise<string> {
  const { status, stdout, stderr } = await run("sh", ["-ec", line], home);
  if (status !== 0) throw new Error(`${line} has failed with ${String(status)}: ${stderr}`);
  return stdout.trim();
}
