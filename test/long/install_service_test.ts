/** What install.sh says about systemd units. It runs in a mount namespace, which shows only the units of the test. */
import { describe, expect } from "bun:test";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { unitText } from "../../cli/commands/node/unit.ts";
import { type Finished, run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { type Scene, script, testScene } from "./install_scene.ts";

const [etc, vendor] = ["/etc/systemd/system", "/usr/lib/systemd/system"];
const reason = missing(["unshare", "mount", etc, vendor], { root: true });

function written(program: string, data = "/var/lib/proa"): string {
  const paths = { required: [], readable: [], writable: [], exposed: [] };
  const needs = { usesRootHome: false, hasPrivilegedPort: false, notifies: true };
  return unitText({ program: [program], data, user: "proa", group: null, ...paths, ...needs });
}

function shipped(program: string): string {
  const unit = fs.readFileSync(join(dirname(script), "deploy/systemd/proa.service"), "utf8");
  return unit.replace("/usr/local/bin/proa", `"${program}"`);
}

/** Format (0.5.0): a unit of that release or an earlier one has the default dependencies. */
const outdated = (unit: string): string => unit.replace("DefaultDependencies=no\n", "");

/** Runs the installer on a host with only these units, by their paths. The directory of proa is in PATH. */
function withUnits(scene: Scene, units: Readonly<Record<string, string>>, ...options: string[]): Promise<Finished> {
  const root = fs.mkdtempSync(join(scene.home, "root"));
  for (const folder of [etc, vendor]) fs.mkdirSync(root + folder, { recursive: true });
  for (const [path, text] of Object.entries(units)) {
    fs.mkdirSync(dirname(root + path), { recursive: true });
    if (text.startsWith("/")) fs.symlinkSync(text, root + path);
    else fs.writeFileSync(root + path, text);
  }
  const mounts = `for folder in ${etc} ${vendor}; do mount --bind "$0$folder" "$folder"; done; exec sh "$@"`;
  const installer = [script, "--from", scene.release, "--dir", scene.dir, ...options];
  const env = { PATH: `${scene.dir}:${scene.fakes}:${process.env["PATH"] ?? ""}`, SHELL: "" };
  return run("unshare", ["--mount", "sh", "-ec", mounts, root, ...installer], { env });
}

describe.skipIf(reason !== null)(`after an upgrade, install.sh advises${leftOut(reason)}`, () => {
  const advice = async (scene: Scene, units: Readonly<Record<string, string>>): Promise<string> => {
    const { status, stdout, stderr } = await withUnits(scene, units);
    expect(status).toBe(0);
    expect(stdout).not.toContain("demo up");
    return stdout + stderr;
  };

  testScene("a restart if the unit is current", async (scene) => {
    for (const unit of [written(scene.proa), shipped(scene.proa)]) {
      const said = await advice(scene, { [`${etc}/proa.service`]: unit });
      expect(said).toContain("\nnext, restart this host's node: systemctl restart proa\n");
      expect(said).toContain("proa cluster status");
    }
  });

  testScene("node install for a unit that an older node install wrote", async (scene) => {
    const data = String.raw`/srv/ada's "x" \ $y`;
    const said = await advice(scene, { [`${etc}/proa.service`]: outdated(written(scene.proa, data)) });
    expect(said).not.toContain("systemctl restart");
    const [, words] = /as root: proa (.*)/.exec(said) ?? [];
    expect((await run("sh", ["-c", `printf '%s|' ${words}`])).stdout).toBe(`node|install|--data|${data}|`);
  });

  testScene("the output of --print for such a unit under another name", async (scene) => {
    expect(await advice(scene, { [`${etc}/kv.service`]: outdated(written(scene.proa)) })).toContain(
      `replace ${etc}/kv.service with the output of: proa node install --print --data /var/lib/proa\n` +
        "then restart this host's node: systemctl daemon-reload && systemctl restart kv\n",
    );
  });

  testScene("the new version of an older shipped unit", async (scene) => {
    const said = await advice(scene, { [`${etc}/proa@.service`]: outdated(shipped(scene.proa)) });
    expect(said).toContain(`replace ${etc}/proa@.service with the release's deploy/systemd/proa.service`);
    expect(said).toContain("systemctl daemon-reload && systemctl restart proa@INSTANCE\n");
    expect(said).not.toContain("node install");
  });

  testScene("a restart of a unit that runs proa through a link", async (scene) => {
    const etcd = join(scene.home, "etcd");
    fs.symlinkSync(scene.proa, etcd);
    const said = await advice(scene, { [`${vendor}/etcd.service`]: `[Service]\nExecStart="${etcd}" --name a\n` });
    expect(said).toContain("systemctl restart etcd\n");
  });

  testScene("no restart of a unit that runs another executable", async (scene) => {
    expect(await advice(scene, { [`${etc}/proa.service`]: written("/opt/proa") })).toMatch(
      /note: proa.service runs \/opt\/proa; .* proa node install --data \/var\/lib\/proa\n$/,
    );
    const said = await advice(scene, { [`${etc}/proa.service`]: shipped("/opt/proa") });
    expect(said).toContain("note: proa.service runs /opt/proa; ");
    expect(said).not.toMatch(/node install|systemctl restart/); // node install rejects that unit
  });

  testScene("a restart by hand on a host without a service", async (scene) => {
    const restart = "proa node stop && proa node start --existing --detach\n";
    expect((await withUnits(scene, {})).stdout).not.toContain(restart);
    expect((await withUnits(scene, {})).stdout).toContain(restart);
  });
});

describe.skipIf(reason !== null)(`install.sh --uninstall${leftOut(reason)}`, () => {
  const warnings = async (scene: Scene, units: Readonly<Record<string, string>>): Promise<string> => {
    await scene.install();
    const planned = await withUnits(scene, units, "--uninstall", "--dry-run");
    const { status, stdout, stderr } = await withUnits(scene, units, "--uninstall");
    expect([status, stdout]).toEqual([0, `removed ${scene.proa} (data directories of nodes are untouched)\n`]);
    expect(planned.stderr).toBe(stderr);
    return stderr;
  };

  testScene("says how to remove the service of node install, under any name, and the shipped unit", async (scene) => {
    const units = { proa: written(scene.proa), "my-kv": written(scene.proa), shipped: shipped(scene.proa) };
    const paths = Object.entries(units).map(([name, text]) => [`${etc}/${name}.service`, text]);
    const said = await warnings(scene, Object.fromEntries(paths));
    for (const name of Object.keys(units)) {
      expect(said).toContain(`note: ${name}.service stays installed, and cannot start without ${scene.proa}`);
      expect(said).toContain(`: systemctl disable --now ${name} && rm ${etc}/${name}.service\n`);
    }
  });

  testScene("refuses while a service or an instance of a template is enabled", async (scene) => {
    await scene.install();
    for (const [name, enabled] of [
      ["proa", "proa"],
      ["proa@", "proa@1"],
    ]) {
      const file = `${etc}/${name}.service`;
      const units = { [file]: shipped(scene.proa), [`${etc}/multi-user.target.wants/${enabled}.service`]: file };
      const { status, stderr } = await withUnits(scene, units, "--uninstall");
      expect([status, fs.existsSync(scene.proa)]).toEqual([1, true]);
      expect(stderr).toContain(`${name}.service is enabled`);
    }
  });

  testScene("says how to remove all instances of a template", async (scene) => {
    expect(await warnings(scene, { [`${etc}/proa@.service`]: shipped(scene.proa) })).toEndWith(
      `: systemctl stop 'proa@*' && systemctl disable proa@.service && rm ${etc}/proa@.service\n`,
    );
  });

  testScene(
    "warns once of a package's unit that a drop-in points to proa, and leaves its file alone",
    async (scene) => {
      const said = await warnings(scene, {
        [`${vendor}/etcd.service`]: "[Service]\nExecStart=/usr/bin/etcd\n[Install]\nAlias=etcd2.service\n",
        [`${etc}/etcd2.service`]: `${vendor}/etcd.service`,
        [`${etc}/etcd.service.d/override.conf`]: `[Service]\nExecStart=\n ExecStart = -"${scene.proa}" etcd`,
      });
      expect(said).toMatch(/^install.sh: note: etcd.service stays .*: systemctl disable --now etcd\n$/);
    },
  );

  testScene("is silent about units that are masked or run another executable", async (scene) => {
    const said = await warnings(scene, {
      [`${etc}/proa.service`]: written("/opt/proa"),
      [`${etc}/masked.service`]: "/dev/null",
      [`${vendor}/masked.service`]: written(scene.proa),
    });
    expect(said).toBe("");
  });
});
