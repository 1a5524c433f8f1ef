/** `proa lock --once-per` in the executable. test/client/once_per_test.ts has the rules about clocks. */
import { expect, test } from "bun:test";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";

/** A period that began in 1970, and does not end during a test. */
const oncePer = "--once-per 36500d";
const quiet = { status: 0, stdout: "", stderr: "" };

test(
  "runs a program once, skips silently, and retries a failed run",
  withEmbeddedHosts(async (a) => {
    await a.embed(staticFlags(a));
    a.options.env["PROA_ENDPOINTS"] = a.service;
    const line = `proa lock job ${oncePer}`;
    expect((await a.run(`${line} -- sh -c 'exit 42'`)).status).toBe(42);
    expect((await a.run(`${line} -- ./missing`)).status).toBe(127);
    expect(await a.ok(`${line} -- sh -c 'kill -KILL $$'; echo $?`)).toBe("137");
    expect(await a.run(`${line} -- sh -c 'echo $PROA_LOCK_NAME $PROA_LOCK_PERIOD'`)).toMatchObject({
      ...quiet,
      stdout: "job 1970-01-01T00:00:00Z\n",
    });
    expect(JSON.parse(await a.ok("proa get /proa/lock/job"))).toMatchObject({ command: "sh" });
    expect(await a.run(`${line} -- echo again`)).toMatchObject(quiet);
    expect(await a.run(`${line} -E 75 -- echo again`)).toMatchObject({ ...quiet, status: 75 });
    await a.fails(`${line} -v -- false`, 0, "skipped: the period 1970-01-01T00:00:00Z is claimed");

    const whileHeld = `proa lock held -- proa lock held ${oncePer}`;
    expect(await a.run(`${whileHeld} --no-wait -- echo ran`)).toMatchObject(quiet);
    await a.fails(`${whileHeld} --no-wait -v -E 75 -- false`, 75, "skipped: the lock held is held");
    const late = await a.run(`${whileHeld} --timeout 1s -- false`);
    expect([late.status, late.stderr.includes("waiting for")]).toEqual([124, false]);
    await a.fails(`${line} --holders 2 -- false`, 2, "--once-per and --holders are mutually exclusive");
    await a.fails("proa lock job --once-per 1500ms -- false", 2, "whole seconds");
    await a.fails("proa lock job --once-per 1M -- false", 2, "the unit M is ambiguous");
  }),
);

test(
  "needs only the permission of the lock, in a space, with TLS and through a follower",
  withEmbeddedHosts(async (a, b, laptop) => {
    await a.init();
    await b.join(a);
    await a.ok("proa role add app && proa user add ada --no-password --role app && proa space create shop");
    await a.ok("proa context export --for ada ada.json");
    await laptop.ok(`proa context import ${a.home}/ada.json`);
    const line = `proa lock 'a job' ${oncePer} --space shop -e ${b.service} --context ada@proa -- echo ran`;
    const hintOf = async (exit: number): Promise<string> => {
      const { status, stderr } = await laptop.run(line);
      expect(status, stderr).toBe(exit);
      return /^hint: .*: (proa .*)/m.exec(stderr)?.[1] ?? stderr;
    };
    const grant = "proa role grant app --lock 'a job' --space shop";
    const revoke = async (): Promise<void> => {
      await a.ok("proa role revoke app --lock 'a job' --space shop");
      expect(JSON.parse(await a.ok("proa role show app --json")).rights).toEqual([]);
    };
    // The second command grants what `--lock` granted up to 0.3.0.
    for (const before of ["true", "proa role grant app readwrite --prefix /proa/lock/a%20job/ --space shop"]) {
      await a.ok(before);
      expect(await hintOf(8)).toStartWith(grant);
    }
    await revoke();
    await a.ok(grant);
    expect([await laptop.ok(line), await laptop.ok(line)]).toEqual(["ran", ""]);
    const other = line.replace("36500d", "36499d");
    expect([await laptop.ok(other), await laptop.ok(other), await laptop.ok(line)]).toEqual(["ran", "", ""]);

    await a.ok(`proa put --space shop /proa/lock/a%20job '{"claimed_at":"2999-01-01T00:00:00Z"}'`);
    await laptop.ok(await hintOf(6));
    expect(await laptop.ok(line)).toBe("ran");
    await revoke();
    await a.ok("proa role grant app read --prefix /proa/lock/other/");
    await laptop.fails("proa get /proa/lock/other", 8, "proa role grant app read --lock other");
  }),
);
