/** What the clients of one episode share: a space, and a few keys that no other client writes. */
import { nullIfFailed, ProaError } from "../../../lib/errors.ts";
import type { Random } from "../../../lib/random.ts";
import { pick, sample, streamOf } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { Draws, type Keys } from "../calls/draws.ts";
import { Session, type SessionOptions } from "../clients/session.ts";
import { deliveryMs } from "../clients/watch_protocols.ts";
import type { WholeCluster } from "../world/whole_cluster.ts";

export const letters = "abcdefghijklmnopqrstuvwxyz".split("");
/** The values of an episode are few, so that a client can wait for one. */
export const values = ["one", "two", "six", "ten"];

/** With more failures, an episode ends early. */
const failedWritesMax = 3;

export class Stage {
  readonly random: Random;
  readonly space: string;
  /** It sorts before the keys of generated calls. */
  readonly prefix: string;
  readonly keys: readonly string[];
  private sessions = 0;
  private failedWrites = 0;

  constructor(
    readonly cluster: WholeCluster,
    private readonly name: string,
  ) {
    this.random = streamOf(cluster.plan.seed, `episode ${name}`);
    this.space = pick(this.random, cluster.ledger.spaces);
    this.prefix = `/${name}/`;
    this.keys = sample(this.random, letters, 8).map((letter) => this.prefix + letter);
  }

  get allKeys(): Keys {
    return { start: this.prefix, end: `${this.prefix.slice(0, -1)}0`, isPrefix: true };
  }

  get isCalm(): boolean {
    return this.cluster.isCalm(this.space);
  }

  newSession(options: Partial<SessionOptions> = {}): Session {
    const { cluster, name, space } = this;
    return new Session(cluster, `${name} ${++this.sessions}`, { user: "root", space, timeoutMs: 2000, ...options });
  }

  /** A session for the etcd API. */
  async signIn(): Promise<Session> {
    const session = this.newSession({ usesToken: true });
    if (this.cluster.ledger.policy.enabled) await session.onError(new ProaError("UNAUTHORIZED", "there is no token"));
    return session;
  }

  /** A session whose next call needs no handshake. */
  async connect(options: Partial<SessionOptions> = {}): Promise<Session> {
    const session = this.newSession(options);
    await session.library.revision();
    return session;
  }

  /** Sends a write at once. Returns its revision, or null if it may have changed nothing. */
  async write(session: Session): Promise<number | null> {
    const { library } = session;
    const draw = new Draws(session);
    const kind = draw.of(["put", "txn", "txn", "txn", "txn", "txn", "delete", "deleteRange"]);
    const keys = sample(draw.random, this.keys, draw.random.integer(4, this.keys.length));
    const stepOf = (key: string, at: number) =>
      at > 0 && draw.chance(0.3) ? { delete: key } : { put: key, value: draw.of(values) };
    const send: () => Promise<{ readonly revision: number; readonly deleted?: number }> = {
      put: () => library.put(draw.of(keys), draw.of(values)),
      txn: () => library.txn({ then: keys.map(stepOf) }),
      delete: () => library.delete(draw.of(keys)),
      deleteRange: () => library.deleteRange({ prefix: this.prefix }),
    }[kind];
    const result = await send().catch(nullIfFailed);
    if (result === null) this.failedWrites++;
    return result === null || result.deleted === 0 ? null : result.revision;
  }

  /** Gives the clients time to catch up. Without faults, they must. */
  async settle(clients: readonly { readonly isCurrent: boolean }[], hasFailed = () => false): Promise<void> {
    const isSettled = await this.cluster.until(
      () => hasFailed() || clients.every(({ isCurrent }) => isCurrent),
      10 * deliveryMs, // with the smallest pages, a crowd that replays its history needs hundreds of round trips
    );
    check(isSettled || !this.isCalm, "U7", () => `a client of the ${this.name} has not caught up, without a fault`);
  }

  /** Whether an episode may begin another round. Timeouts in each of many rounds would prolong the run. */
  get hasTime(): boolean {
    return this.failedWrites <= failedWritesMax;
  }
}
