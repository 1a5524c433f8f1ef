/** Clients of any kind that write new keys in the background, and remember which writes were acknowledged. */
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../helpers/until.ts";

/** Resolves with false if the write was not acknowledged. A rejection fails the test. */
export type Write = (key: string) => Promise<unknown>;

export class Writers {
  private readonly acknowledged: string[][];
  private readonly running: Promise<unknown>;
  private isStopped = false;
  private isObserved = false;

  constructor(writes: readonly Write[]) {
    this.acknowledged = writes.map(() => []);
    this.running = Promise.all(writes.map((write, at) => this.run(write, at)));
    this.running.catch(() => undefined); // progress() and stop() throw the error
  }

  /** Waits until each client has had further writes acknowledged. */
  async progress(): Promise<void> {
    const goals = this.acknowledged.map(({ length }) => length + 3);
    const isReached = (): boolean => this.isStopped || this.acknowledged.every(({ length }, at) => length >= goals[at]);
    await this.during(Promise.race([this.running, until("every client writes", isReached)]));
  }

  /** Writes at a higher rate until `event` has settled. Otherwise the clients leave the CPU to starting nodes. */
  during<T>(event: Promise<T>): Promise<T> {
    this.isObserved = true;
    return event.finally(() => (this.isObserved = false));
  }

  /** Returns the acknowledged keys, which begin with `key/`. */
  async stop(): Promise<readonly string[]> {
    this.isStopped = true;
    await this.running;
    return this.acknowledged.flat();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => undefined);
  }

  private async run(write: Write, at: number): Promise<void> {
    for (let count = 0; !this.isStopped; count++) {
      const key = `key/${at}/${count}`;
      if ((await write(key)) !== false) this.acknowledged[at].push(key);
      await sleep(this.isObserved ? 20 : 250);
    }
  }
}
