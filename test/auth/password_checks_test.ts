/** Password guessing from an address that other clients share, in virtual time. */
import { expect, test } from "bun:test";
import { PasswordChecks } from "../../src/auth/password_checks.ts";
import { digestOf, isPassword } from "../../src/auth/passwords.ts";
import { throttledError } from "../../src/service/access/access_errors.ts";

const digest = await digestOf("right", { log2N: 1, r: 8, p: 1 });

/** One source. Every name exists, unless it starts with `unknown`. */
class Proxy {
  now = 0;
  /** The verdicts that have arrived. */
  readonly verdicts: string[] = [];
  private ticks: (() => void)[] = [];
  private readonly checks = new PasswordChecks({
    now: () => this.now,
    at: (_, tick) => {
      this.ticks.push(tick);
      return () => undefined;
    },
  });

  /** The returned object gets its `kind` with the verdict. */
  ask(name: string, password: string, from = "proxy"): { kind?: string } {
    const user = name.startsWith("unknown") ? undefined : { name, digest, since: 1, roles: [] };
    const outcome: { kind?: string } = {};
    void this.checks.check(name, password, user, from).then(({ kind }) => this.verdicts.push((outcome.kind = kind)));
    return outcome;
  }

  count(kind: string): number {
    return this.verdicts.filter((verdict) => verdict === kind).length;
  }

  /** Advances the time in steps, after each of which the running checks finish. */
  async pass(ms: number, eachStep: () => void = () => undefined): Promise<void> {
    for (const end = this.now + ms; ; this.now += 250) {
      eachStep();
      for (const tick of this.ticks.splice(0)) tick();
      await this.settle();
      if (this.now >= end) return;
    }
  }

  /** Hashes take turns, so these finish after the checks that are running. */
  async settle(rounds = 4): Promise<void> {
    for (let i = 0; i < rounds; i++) await isPassword("", digest);
  }

  async signIn(from: string): Promise<void> {
    this.ask("ada", "right", from);
    await this.settle();
    expect(this.verdicts.splice(0)).toEqual(["right"]);
  }

  async useUpAllowance(): Promise<void> {
    for (let i = 0; i < 10; i++) this.ask("eve", `first ${i}`);
    await this.settle(12);
    expect(this.verdicts.splice(0)).toEqual(Array<string>(10).fill("wrong"));
  }
}

test("repeating the same wrong password does not count as a new guess", async () => {
  const proxy = new Proxy();
  for (let i = 0; i < 20; i++) {
    proxy.ask("ada", "outdated");
    await proxy.settle();
  }
  expect(proxy.count("wrong")).toBe(20);
});

test("guesses against other user names, known or unknown, do not block a correct password", async () => {
  const proxy = new Proxy();
  await proxy.useUpAllowance();
  for (let i = 0; i < 2000; i++) proxy.ask(i % 2 === 0 ? "eve" : `unknown ${i}`, `guess ${i}`);
  await proxy.pass(500);
  proxy.ask("ada", "right"); // no room to wait, but its check runs
  await proxy.settle();
  const retry = proxy.ask("ada", "right");
  await proxy.settle();
  expect([retry.kind, proxy.count("wrong")]).toEqual(["right", 0]);
});

test("a retrying client signs in while continuous guesses against its user name are throttled", async () => {
  const proxy = new Proxy();
  await proxy.useUpAllowance();
  let guesses = 0;
  const guess = (): void => void [1, 2].map(() => proxy.ask("ada", `guess ${guesses++}`));
  await proxy.pass(4000, guess);
  let login = proxy.ask("ada", "right");
  await proxy.pass(7000, () => {
    guess();
    if (login.kind === "barred") login = proxy.ask("ada", "right");
  });
  expect(login.kind).toBe("right");
  expect(proxy.count("wrong")).toBeLessThanOrEqual(3);
  expect(throttledError("proxy").code).toBe("OVERLOADED");
});

test("a cached password sent among many guesses is throttled too, for one or many user names", async () => {
  const names = Array.from({ length: 20 }, (_, i) => `user ${i}`);
  for (const guesses of [names.map((word) => ["ada", word]), names.map((name) => [name, "guess"])]) {
    const proxy = new Proxy();
    await proxy.signIn("elsewhere");
    await proxy.useUpAllowance();
    for (const [name = "", password = ""] of guesses) proxy.ask(name, password);
    const right = proxy.ask("ada", "right");
    await proxy.pass(4000);
    expect([right.kind, proxy.count("wrong")]).toEqual(["barred", 1]);
  }
});

/** Sends a new guess at `name` whenever the previous one has ended, and returns how many have ended. */
function guesser(proxy: Proxy, name: string): () => number {
  let sent = 0;
  let last: { kind?: string } = { kind: "none" };
  return () => {
    if (last.kind !== undefined) last = proxy.ask(name, `guess ${sent++}`);
    return sent - 1;
  };
}

for (const name of ["ada", "unknown"]) {
  test(`continued guesses against the user name ${name} are rejected without a password check`, async () => {
    const proxy = new Proxy();
    await proxy.useUpAllowance();
    const guess = guesser(proxy, name);
    await proxy.pass(16_000, guess);
    const [ended, verdicts] = [guess(), proxy.count("wrong")];
    await proxy.pass(5000, guess);
    expect(guess() - ended).toBeGreaterThanOrEqual(20);
    expect(proxy.count("wrong")).toBe(verdicts);
  });
}

test("for a user name under attack, a new client signs in on retry and a recent client immediately", async () => {
  for (const [from, first] of [
    ["elsewhere", "barred"],
    ["proxy", "right"],
  ]) {
    const proxy = new Proxy();
    await proxy.signIn(from);
    await proxy.useUpAllowance();
    const guess = guesser(proxy, "ada");
    await proxy.pass(40_000, guess);
    const logins = [];
    for (let i = 0; i < 2; i++) {
      logins.push(proxy.ask("ada", "right"));
      await proxy.pass(500, guess);
    }
    expect(logins).toEqual([{ kind: first }, { kind: "right" }]);
  }
});

test("guesses are compared with the password of a recent client at a bounded rate", async () => {
  const proxy = new Proxy();
  await proxy.signIn("proxy");
  await proxy.useUpAllowance();
  for (let i = 0; i < 5; i++) proxy.ask("ada", `early ${i}`);
  await proxy.pass(5000); // these end, so that only the pacing can refuse the hit
  for (let i = 0; i < 200; i++) proxy.ask("ada", `guess ${i}`);
  const hit = proxy.ask("ada", "right");
  await proxy.pass(8000);
  expect(hit.kind).toBe("barred");
});

test("many users from one source can sign in concurrently", async () => {
  const proxy = new Proxy();
  for (let i = 0; i < 100; i++) proxy.ask(`user ${i}`, "right");
  await proxy.settle(110);
  expect(proxy.count("right")).toBe(100);
});
