/** Runs the README's commands from top to bottom in one shell, which stops at the first failure. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withDemo } from "../e2e/local_demo.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const blocks = [...readFileSync(join(root, "README.md"), "utf8").matchAll(/^```(\w*)\n([^]*?)^```$/gm)];
const textIn = (language) => blocks.flatMap(([, kind, text]) => (kind === language ? text : [])).join("");
const script = textIn("sh");
/** The reader may have selected a real cluster. Any command that goes there fails. */
const otherCluster = "proa context add real -e https://127.0.0.1:1 --use; export PROA_CONTEXT=real";
const reason = missing(["npm", "curl"]);

test("every block of commands in the README can be pasted into a shell, also into zsh, where # starts no comment", () => {
  expect(new Set(blocks.map(([, language]) => language))).toEqual(new Set(["sh", "text"]));
  expect(script).not.toContain("#");
});

test.skipIf(reason !== null)(`the README's commands succeed in order, and print what it shows${leftOut(reason)}`, () =>
  withDemo(async (demo) => {
    // All tests would run this one, so `npm test` gets a file. The demo of this test has its own ports.
    const adapted = script
      .replace(/^npm test$/m, 'cd "$OLDPWD"; npm test test/lib/quantities_test.ts')
      .replace(/^export PATH=.*$/m, `$&; cd "$HOME"; exec 2>&1; ${otherCluster}`)
      .replace(/^proa ui$/m, `proa ui --print\nservice=$(cut -d, -f1 "${demo.directory}/endpoints" | head -n 1)`)
      .replaceAll("127.0.0.1:5001", "$service");
    const env = {
      ...demo.environment,
      HOME: demo.home,
      XDG_CONFIG_HOME: demo.home,
      npm_config_update_notifier: "false",
    };
    const { status, stdout, stderr } = await run("sh", ["-e", "-c", adapted], { cwd: root, env });
    expect(status, stdout + stderr).toBe(0);
    const printed = [
      "demo: 3 nodes",
      "app/db/host\tdb1\n",
      "one at a time\nthe digest of today\nok",
      "\nhello",
      " 200 OK",
    ];
    for (const text of [...textIn("text").split("…"), ...printed]) expect(stdout).toContain(text);
  }),
);
