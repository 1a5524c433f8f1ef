/** How long calls wait for others before they go to the store. */
import { expect, test } from "bun:test";
import { Company } from "../../src/protocols/etcd/coalescer.ts";

/** A clock that the test moves, and what left at which time. */
class Scene {
  readonly left: string[] = [];
  private time = 0;
  private timers: { readonly at: number; readonly run: () => void }[] = [];
  private count = 0;
  private readonly company = new Company(
    {
      now: () => this.time,
      at: (at, run) => {
        const timer = { at, run };
        this.timers.push(timer);
        return () => void (this.timers = this.timers.filter((other) => other !== timer));
      },
      defer: (run) => void this.timers.push({ at: this.time, run }),
    },
    () => {
      if (this.count === 0) return;
      this.left.push(`${this.count} at ${this.time}`);
      const answered = this.company.left(this.count);
      this.timers.push({ at: this.time + 10, run: answered });
      this.count = 0;
    },
  );

  /** So many calls come at the same time. */
  come(count: number): void {
    for (let i = 0; i < count; i++) this.company.arrived(++this.count);
  }

  pass(ms: number): void {
    const end = this.time + ms;
    for (;;) {
      const [next] = this.timers.filter(({ at }) => at <= end).sort((a, b) => a.at - b.at);
      if (next === undefined) break;
      this.timers = this.timers.filter((timer) => timer !== next);
      this.time = next.at;
      next.run();
    }
    this.time = end;
  }
}

test("a client that is alone never waits", () => {
  const scene = new Scene();
  for (let i = 0; i < 30; i++) {
    scene.come(1);
    scene.pass(20);
  }
  expect(scene.left).toHaveLength(30);
  expect(scene.left.at(-1)).toBe("1 at 580");
});

test("those that are answered together leave together again", () => {
  const scene = new Scene();
  for (let i = 0; i < 20; i++) {
    scene.come(10);
    scene.pass(20);
  }
  scene.left.length = 0;
  for (let i = 0; i < 10; i++) {
    scene.come(1);
    scene.pass(0.25);
  }
  expect(scene.left).toEqual(["9 at 402", "1 at 402.25"]);
});

test("nobody waits for long for clients that are gone", () => {
  const scene = new Scene();
  for (let i = 0; i < 20; i++) {
    scene.come(10);
    scene.pass(20);
  }
  scene.left.length = 0;
  for (let i = 0; i < 15; i++) {
    scene.come(1);
    scene.pass(20);
  }
  expect(scene.left[0]).toBe("1 at 404");
  expect(scene.left.at(-1)).toBe("1 at 680");
});
