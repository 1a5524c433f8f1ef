/**
 * The queue for all password hashing of a process. Sources take turns, and so do the users of one source. Hashing
 * shares the runtime's thread pool with fsync, so the queue always leaves a thread free.
 *
 * In the single-file module for Deno and Node.js, bcrypt runs on the event loop, for up to 100 ms at a time.
 */
import { availableParallelism } from "node:os";
import process from "node:process";
import { ProaError } from "../lib/errors.ts";

/** The client that a hash is computed for. */
export interface Requester {
  /** Its IP address. */
  readonly from: string;
  readonly user: string | null;
}

export interface HashLimits {
  readonly runningMax: number;
  readonly waitingMax: number;
  /** For one user at one source. */
  readonly waitingOfUserMax: number;
  readonly waitMsMax: number;
}

interface Job {
  readonly queuedAt: number;
  readonly start: () => void;
  readonly reject: (error: ProaError) => void;
}

export class HashQueue {
  /** The jobs by source and user. The first entry of each map has the next turn. */
  private readonly sources = new Map<string, Map<string | null, Job[]>>();
  private waiting = 0;
  private running = 0;

  constructor(private readonly limits: HashLimits) {}

  /** Rejects with OVERLOADED, without calling `hash`, if the queue is full or too slow. */
  async run<T>({ from, user }: Requester, hash: () => Promise<T>): Promise<T> {
    const users = this.sources.get(from) ?? new Map<string | null, Job[]>();
    const jobs = users.get(user) ?? [];
    if (this.waiting >= this.limits.waitingMax || jobs.length >= this.limits.waitingOfUserMax) throw overloaded();
    this.sources.set(from, users.set(user, jobs));
    this.waiting++;
    await new Promise<void>((start, reject) => {
      jobs.push({ queuedAt: performance.now(), start, reject });
      this.startWaiting();
    });
    try {
      return await hash();
    } finally {
      this.running--;
      this.startWaiting();
    }
  }

  private startWaiting(): void {
    while (this.running < this.limits.runningMax && this.waiting > 0) {
      const job = takeRoundRobin(this.sources, (users) => takeRoundRobin(users, (jobs) => jobs.shift()));
      this.waiting--;
      if (job === undefined || performance.now() - job.queuedAt > this.limits.waitMsMax) job?.reject(overloaded());
      else {
        this.running++;
        job.start();
      }
    }
  }
}

/**
 * Each running hash takes 32 MiB. The pool of Bun has a thread for each core and at least two, and the pool of Node.js
 * has four. `UV_THREADPOOL_SIZE` sets the size of both.
 */
export function hashLimitsFor(cores: number, poolSize: string | undefined): HashLimits {
  const threads = Math.min(cores, Number(poolSize) > 0 ? Number(poolSize) : cores);
  return { runningMax: threads > 2 ? 2 : 1, waitingMax: 4096, waitingOfUserMax: 1000, waitMsMax: 300_000 };
}

let queue: HashQueue | null = null;

export function queueHash<T>(requester: Requester, hash: () => Promise<T>): Promise<T> {
  queue ??= new HashQueue(hashLimitsFor(availableParallelism(), process.env["UV_THREADPOOL_SIZE"]));
  return queue.run(requester, hash);
}

/** Takes a job from the first entry of `queues`, which then moves to the end, or is removed if it is empty. */
function takeRoundRobin<K, Queue extends readonly Job[] | ReadonlyMap<unknown, unknown>>(
  queues: Map<K, Queue>,
  take: (subqueue: Queue) => Job | undefined,
): Job | undefined {
  const [first] = queues;
  if (first === undefined) return undefined;
  const [key, subqueue] = first;
  const job = take(subqueue);
  queues.delete(key);
  if (("size" in subqueue ? subqueue.size : subqueue.length) > 0) queues.set(key, subqueue);
  return job;
}

function overloaded(): ProaError {
  return new ProaError("OVERLOADED", "Cannot hash the password: too many passwords are waiting", {
    hint: "nothing was changed: try again with fewer requests at once",
  });
}
