/** Ranges that calls delete. Each is lent to one call at a time, and refilled in the background. */
import type { Random } from "../../src/lib/random.ts";
import { type Cluster, sideSpace } from "./cluster.ts";
import { pick, Span } from "./data.ts";
import { deleteRange, fill } from "./loader.ts";
import type { Outcomes } from "./outcomes.ts";

export interface Pool {
  readonly name: string;
  readonly space: string;
  readonly span: Span;
}

const shapes = [
  { name: "many", space: "default", count: 20_000, valueBytes: 100 },
  { name: "large", space: "default", count: 50, valueBytes: 1e6 },
  { name: "many-large", space: "default", count: 20_000, valueBytes: 2500 },
  { name: "side", space: sideSpace, count: 1000, valueBytes: 4096 },
];

export class Pools {
  private full: Pool[] = [];
  private generation = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly outcomes: Outcomes,
  ) {}

  get hasFull(): boolean {
    return this.full.length > 0;
  }

  async fillAll(): Promise<void> {
    for (const { name, space, ...shape } of shapes)
      if (this.cluster.spaces.includes(space)) await this.fillPool({ name, space, span: new Span("", shape) });
  }

  /** Requires {@link hasFull}. The caller passes the pool to {@link refill} afterwards. */
  take(random: Random): Pool {
    const pool = pick(random, this.full);
    this.full = this.full.filter((other) => other !== pool);
    return pool;
  }

  /** Retries until the pool is full. */
  async refill(pool: Pool): Promise<void> {
    while (!(await this.outcomes.record("refill", () => this.fillPool(pool)))) continue;
  }

  /** Fills under a new prefix, so that a delete with an unknown outcome cannot affect the next borrower. */
  private async fillPool({ name, space, span: { shape } }: Pool): Promise<void> {
    const span = new Span(`pool/${name}/${String(++this.generation).padStart(8, "0")}/`, shape);
    await deleteRange(this.cluster, space, { start: `pool/${name}/`, end: span.prefix });
    await fill(this.cluster, space, span);
    this.full.push({ name, space, span });
  }
}
