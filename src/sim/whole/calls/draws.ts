/** Draws the arguments of calls. It looks at the reference, so that conditions, revisions and leases are often right. */
import type { Random } from "../../../lib/random.ts";
import { type Annotation, compareRelations, compareTargets, storedLeaseId, supportedLevel } from "../../../wire/mod.ts";
import type { Reference } from "../../model/reference.ts";
import { annotatedShare, drawAnnotation, drawMessage } from "../../workload/annotations.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { happens, pick } from "../../run/random_draws.ts";
import {
  type KeySpan,
  type Operation,
  type SimpleCommand,
  conflicts,
  isIn,
  openEnd,
} from "../../workload/operations.ts";
import type { Condition, Transaction } from "../../workload/commands.ts";
import { type NamedValue, namedValue } from "../../workload/versions.ts";
import type { Host } from "../../world/host.ts";
import type { Call } from "../checks/calls.ts";
import { firstKey } from "../checks/effects.ts";
import type { Session } from "../clients/session.ts";
import { wallEpochMs } from "../world/platform.ts";
import type { Consistency } from "../../../client/operation.ts";
import type { Mix } from "../plan.ts";

/** The role `team` may read and write these keys. */
export const keyPrefix = "k/";
/** The lease ids that clients choose. Only the etcd API can grant those that the store keeps under another id. */
export const chosenLeaseIds = [100_000, 100_001, -7n, 2n ** 62n + 3n] as const;

/** All keys of this prefix are text. */
export const generatedSpan = { start: "k/a", end: "k/b" };

/** The keys of a deployed prefix refuse a lease, so a run gives {@link generatedSpan} either applies or leases. */
export function deploysGeneratedKeys({ leaseShare }: Mix): boolean {
  return leaseShare < 0.2;
}

export type Put = SimpleCommand & { readonly kind: "put" };
/** With `isPrefix`, the call names the range as a prefix. */
export type Range = KeySpan & { readonly isPrefix: boolean };
export type Keys = Range | { readonly key: string };
export type CallDraw = (draw: Draws) => Call | readonly Call[];

export class Draws {
  readonly random: Random;
  readonly mix: Mix;
  /** The model of the session's space when the call is made. A restore replaces that of the session. */
  readonly reference: Reference;
  /** The state of the session's space when the call is made. */
  readonly store: ReferenceStore;
  readonly startedAt: number;
  private hasOptions = true;
  private chanceMin = 0;

  constructor(
    readonly session: Session,
    /** The node for a client that does not choose a node itself. */
    readonly host: Host = session.cluster.pickNode(session.random),
  ) {
    this.random = session.random;
    this.mix = session.cluster.mix;
    const { reference } = session;
    this.reference = reference;
    this.store = reference.store;
    this.startedAt = session.cluster.timeline.now;
  }

  /** The states since the call was made. */
  get states(): readonly ReferenceStore[] {
    const { states } = this.reference;
    return states.slice(states.lastIndexOf(this.store));
  }

  /** From now on, nothing that has a chance happens, and reads are linearizable. */
  withoutOptions(): this {
    this.hasOptions = false;
    return this;
  }

  /** From now on, rare options are common. */
  withManyOptions(): this {
    this.chanceMin = 0.5;
    return this;
  }

  chance(probability: number): boolean {
    return this.hasOptions && happens(this.random, Math.max(probability, this.chanceMin));
  }

  of<const T>(values: readonly T[]): T {
    return pick(this.random, values);
  }

  some<T>(min: number, max: number, one: () => T): T[] {
    return Array.from({ length: this.random.integer(min, max) }, one);
  }

  /** A time up to that of `count` writes in a row, without faults. */
  roundTripsMs(count: number): number {
    const { delayMs, writeMs, turnMs } = this.session.cluster.plan;
    return this.random.next() * count * (4 * delayMs + writeMs + turnMs);
  }

  key(): string {
    return this.of(this.mix.keys);
  }

  value(): NamedValue {
    if (this.chance(0.03)) return { value: 0, length: 0 };
    const first = this.mix.isBinary && this.chance(0.5) ? "\xfe" : this.of(["v", "w", '"']);
    const { value } = namedValue(Buffer.from(first + (this.mix.count++).toString(36).padStart(3, "0"), "latin1"));
    return { value, length: this.random.integer(4, this.session.cluster.plan.valueBytesMax) };
  }

  /** For a write of the library, which can also mark a deployment. Most writes have none. */
  annotation(): Annotation | undefined {
    return this.chance(annotatedShare) ? drawAnnotation(this.random) : undefined;
  }

  /** For a write that can have only a message. Most writes have none. */
  message(): Annotation | undefined {
    return this.chance(annotatedShare) ? { isDeployment: false, message: drawMessage(this.random) } : undefined;
  }

  range(): Range {
    const [start = "", end = ""] = [this.key(), this.key()].sort();
    if (this.chance(0.35))
      return { start, end: this.chance(0.2) ? openEnd : start === end ? `${end}z` : end, isPrefix: false };
    const prefix = this.chance(0.6) ? keyPrefix : this.key();
    const head = prefix.replace(/\xff$/, "");
    return {
      start: prefix,
      end: head.slice(0, -1) + String.fromCharCode(head.charCodeAt(head.length - 1) + 1),
      isPrefix: true,
    };
  }

  limit(): number | undefined {
    return this.chance(0.5) ? this.random.integer(1, 3) : undefined;
  }

  consistency(): Consistency {
    return this.chance(0.5) ? this.of(["lease", "stale"]) : "linearizable";
  }

  /** Often near an end of the history. */
  revision(): number {
    const { store } = this;
    const { revision, compactedRevision } = store;
    const retained = store.revisionBefore(this.random.integer(0, store.writesAfter(compactedRevision)));
    return Math.max(1, this.of([revision, compactedRevision, retained]) + this.of([-1, 0, 0, 1]));
  }

  /** A read now, at a revision, or at a recent time. */
  moment(): { readonly consistency: Consistency; readonly revision?: number; readonly at?: Date } {
    if (this.chance(0.15) && !this.reference.isRestored)
      return { consistency: "linearizable", at: new Date(wallEpochMs + this.startedAt - this.random.integer(0, 3000)) };
    return { consistency: this.consistency(), ...(this.chance(0.3) && { revision: this.revision() }) };
  }

  /** 0: the key does not exist. */
  modRevision(key: string): number {
    return this.chance(0.8) ? (this.store.keys.get(key)?.modRevision ?? 0) : this.of([0, this.revision()]);
  }

  /** A feature level that the call asks for. */
  level(): number {
    return this.random.integer(1, supportedLevel);
  }

  ttlMs(): number {
    return this.of([1000, 1000, 1500, 2000, 60_000]);
  }

  /** A lease that may have ended. */
  lease(): number {
    const granted = this.mix.leases.filter(({ space }) => space === this.session.space).map(({ id }) => id);
    const attached = this.store.find({ start: firstKey, end: openEnd }).map(({ version }) => version.lease);
    const known = [
      ...granted.slice(-1),
      ...granted.filter((id) => this.store.leases.has(id)).slice(-3),
      ...attached,
    ].filter((id) => id > 0);
    return known.length > 0 && this.chance(0.9) ? this.of(known) : storedLeaseId(this.of(chosenLeaseIds)).id;
  }

  /** The id for a grant; 0 if the store chooses it. */
  newLeaseId(): number {
    return this.of([0, 0, 0, chosenLeaseIds[0], chosenLeaseIds[1]]);
  }

  /** Notes a lease for later calls, and returns the response. */
  readonly onGranted = (response: { readonly id: number }): unknown => {
    this.mix.leases.push({ space: this.session.space, id: response.id });
    return response;
  };

  put(key = this.key()): Put {
    const mayLease = !deploysGeneratedKeys(this.mix) || !isIn(key, generatedSpan);
    const kind = mayLease && this.chance(this.mix.leaseShare) ? this.of(["lease", "lease", "ttl"]) : null;
    const lease = { lease: kind === "lease" ? this.lease() : 0, ttlMs: kind === "ttl" ? this.ttlMs() : 0 };
    return { kind: "put", key, ...this.value(), ifRevision: this.chance(0.3) ? this.modRevision(key) : null, ...lease };
  }

  deletion(key = this.key()): SimpleCommand & { readonly kind: "delete" } {
    return { kind: "delete", key, ifRevision: (this.chance(0.3) && this.modRevision(key)) || null };
  }

  condition(): Condition {
    const { start: key, end } = this.chance(0.3) ? this.range() : { start: this.key(), end: undefined };
    const version = this.store.keys.get(this.chance(0.85) ? key : this.key());
    const target = this.of(compareTargets);
    const operands = {
      value: { value: version?.value ?? 0, length: version?.length ?? 0 },
      version: version?.version,
      create_revision: version?.createRevision,
      mod_revision: version?.modRevision,
      lease: version?.lease,
    };
    const operand = target !== "value" && this.chance(0.3) ? 0 : (operands[target] ?? 0);
    return {
      key,
      ...(end !== undefined && { end }),
      target,
      relation: this.of(["=", "=", ...compareRelations]),
      operand,
    };
  }

  txn(): Transaction {
    const conditions = this.some(0, 2, () => this.condition());
    return { kind: "txn", conditions, then: this.branch(1), else: this.branch(0) };
  }

  private branch(lengthMin: number): readonly Operation[] {
    const all = this.some(lengthMin, 4, (): Operation => {
      const kind = this.of(["put", "put", "put", "put", "delete", "deleteRange", "get", "range"]);
      if (kind === "put") return { ...this.put(), ifRevision: null, ttlMs: 0 };
      return kind === "get" || kind === "delete"
        ? { kind, key: this.key(), ifRevision: null }
        : { kind, ...this.range() };
    });
    return all.filter((one, at) => !all.slice(0, at).some((earlier) => conflicts(one, earlier)));
  }
}
