/** Clients that write one key after another, and remember what was acknowledged. */
import type { Client } from "../../../src/client/client.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { FailedCheck } from "./lab.ts";

const clientsMax = 16;
/** The pause between writes in milliseconds, so that per-entry events do not flood the output. */
const pauseMs = 10;

export class Load {
  private readonly acknowledged: string[] = [];
  private readonly writers: readonly Promise<void>[];
  private isOver = false;

  constructor(private readonly client: Client) {
    this.writers = Array.from({ length: clientsMax }, (_, writer) => this.write(writer));
    for (const writer of this.writers) writer.catch(() => undefined); // seen by `end`
  }

  /** Resolves when `count` more writes were acknowledged. Rejects where one failed. */
  async written(count: number): Promise<void> {
    const enough = this.acknowledged.length + count;
    while (this.acknowledged.length < enough) await Promise.race([sleep(pauseMs), ...this.writers]);
  }

  /** Stops, and counts the acknowledged writes and the lost ones among them. Rejects if a write failed. */
  async end(): Promise<{ readonly acknowledged: number; readonly lost: number }> {
    this.stop();
    await Promise.all(this.writers);
    const found = await Promise.all(this.acknowledged.map((key) => this.client.get(key)));
    return { acknowledged: found.length, lost: found.filter((value) => value === null).length };
  }

  stop(): void {
    this.isOver = true;
  }

  private async write(writer: number): Promise<void> {
    for (let count = 0; !this.isOver; count++) {
      const key = `load/${String(writer)}/${String(count)}`;
      await this.client.put(key, "1").catch((error: unknown) => {
        throw new FailedCheck(`a write failed: ${error instanceof Error ? error.message : String(error)}`);
      });
      this.acknowledged.push(key);
      await sleep(pauseMs);
    }
  }
}
