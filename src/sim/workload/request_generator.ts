/** Generates a client's next request at random, with conditions based on what the client last saw. */
import type { Random } from "../../lib/random.ts";
import { compareRelations, featureLevels, floorLevel } from "../../wire/mod.ts";
import { annotatedShare, drawAnnotation } from "./annotations.ts";
import type { CommandResponse } from "./responses.ts";
import { between, happens, pick, streamOf } from "../run/random_draws.ts";
import { type Command, type LeaseRequest, type Condition, type Transaction, withRecords } from "./commands.ts";
import {
  type LeaseOptions,
  conflicts,
  isQuery,
  noLease,
  type Operation,
  type Query,
  type SimpleCommand,
  type KeySpan,
  spanOfPrefix,
} from "./operations.ts";
import { deployedPrefixes, drawRecords } from "./records.ts";
import type { Plan } from "../run/plan.ts";
import { type FoundKey, type KeyVersion, type NamedValue, sealedIds, type ValueId, valueIdBytes } from "./versions.ts";

/** A revision that no key ever has. */
const impossibleRevision = 1_000_000_000;

export class RequestGenerator {
  /** The revisions of keys as they were last seen: 0 where a key did not exist. */
  private readonly revisions = new Map<string, number>();
  /** Keys as they were last read. */
  private readonly versions = new Map<string, KeyVersion>();
  /** The leases granted to this client, newest last. */
  private readonly leases: number[] = [];
  private readonly transactions: Random;
  private readonly leaseRandom: Random;
  private readonly ranges: Random;
  private readonly annotations: Random;
  private readonly records: Random;

  constructor(
    private readonly plan: Plan,
    private readonly random: Random,
    number: number,
  ) {
    this.leaseRandom = streamOf(plan.seed, `leases of client ${number}`);
    this.annotations = streamOf(plan.seed, `annotations of client ${number}`);
    this.records = streamOf(plan.seed, `records of client ${number}`);
    this.ranges = streamOf(plan.seed, `ranges of client ${number}`);
    this.transactions = streamOf(plan.seed, `transactions of client ${number}`);
  }

  query(random = this.random): Query {
    if (happens(random, 0.8)) return { kind: "get", key: this.key(random) };
    return { kind: "range", ...drawRange(random, this.plan) };
  }

  /** A command of the feature level. Values are assigned later: see {@link withValues}. */
  command(level: number): Command {
    const { leasedPutShare, transactionShare, recordShare } = this.plan;
    if (happens(this.leaseRandom, leasedPutShare / 2)) return { kind: "lease", request: this.leaseRequest() };
    const isTransaction = happens(this.transactions, transactionShare);
    const hasRecords = level >= featureLevels.configurations && happens(this.records, recordShare);
    if (hasRecords && happens(this.records, 0.2)) return this.retentionCommand();
    const command = hasRecords
      ? this.recordingTransaction()
      : isTransaction
        ? this.transaction()
        : this.simple(this.random, { conditions: true });
    const isAnnotated = level >= floorLevel && happens(this.annotations, annotatedShare);
    return isAnnotated ? { ...command, annotation: drawAnnotation(this.annotations) } : command;
  }

  private retentionCommand(): Command {
    const { records: random } = this;
    if (happens(random, 0.25))
      return { kind: "erase", revision: pick(random, [...this.revisions.values(), impossibleRevision]) };
    const settings = {
      history_deployments: pick(random, [1, 1, 2, 2, 3, 3, 10]),
      history_revisions: pick(random, [1, 2, 5]),
    };
    return { kind: "set", settings };
  }

  private recordingTransaction(): Transaction {
    const draw = () => drawRecords(this.records, this.plan.keys, [...this.revisions.values()]);
    const txn = this.transaction();
    const conditions = happens(this.records, 0.7) ? [] : txn.conditions;
    return withRecords({ ...txn, conditions }, { then: draw(), else: happens(this.records, 0.3) ? draw() : {} });
  }

  private leaseRequest(): LeaseRequest {
    const { leaseRandom: random } = this;
    const known = this.leases.at(-1 - random.integer(0, 2));
    if (known === undefined || happens(random, 0.3)) {
      const id = happens(random, 0.8) ? 0 : random.integer(1000, 1003);
      return { kind: "grant", id, ttlMs: this.ttlMs(), ...(id >= 1002 && { etcd: { alias: -BigInt(id) } }) };
    }
    return { kind: happens(random, 0.8) ? "renew" : "revoke", id: known };
  }

  /** Chooses a put's lease: one granted earlier, which may have ended, or a new one for this key. */
  private leaseOptions(): LeaseOptions {
    const { leaseRandom: random } = this;
    if (!happens(random, this.plan.leasedPutShare)) return noLease;
    const known = this.leases.at(-1 - random.integer(0, 2));
    if (known !== undefined && happens(random, 0.7)) return { lease: known, ttlMs: 0 };
    return { lease: 0, ttlMs: this.ttlMs() };
  }

  private ttlMs(): number {
    return Math.ceil(this.plan.limits.electionTimeoutMs * between(this.leaseRandom, 0.3, 6));
  }

  private simple(random: Random, { conditions }: { readonly conditions: boolean }): SimpleCommand {
    const key = this.key(random);
    const ifRevision = conditions && happens(random, 0.35) ? this.revision(random, key) : null;
    if (happens(random, 0.75)) return { kind: "put", key, value: 0, length: 0, ifRevision, ...this.leaseOptions() };
    return happens(random, 0.2)
      ? { kind: "deleteRange", ...drawRange(random, this.plan) }
      : { kind: "delete", key, ifRevision };
  }

  private transaction(): Transaction {
    const { transactions: random } = this;
    const conditions = Array.from({ length: random.integer(0, 2) }, () => this.widened(this.condition()));
    return { kind: "txn", conditions, then: this.branch(), else: happens(random, 0.6) ? this.branch() : [] };
  }

  /** Occasionally widens the condition to a range that starts at its key. */
  private widened(condition: Condition): Condition {
    if (!happens(this.ranges, 0.2)) return condition;
    const end = String.fromCharCode(condition.key.charCodeAt(0) + this.ranges.integer(1, 3));
    return { ...condition, end };
  }

  private condition(): Condition {
    const { transactions: random } = this;
    const key = this.key(random);
    const relation = happens(random, 0.6) ? "=" : pick(random, compareRelations);
    const version = this.versions.get(key);
    const target = pick(random, ["value", "version", "create_revision", "mod_revision", "lease"] as const);
    switch (target) {
      case "value":
        return { key, target, relation, operand: this.valueLike(version) };
      case "version":
        return { key, target, relation, operand: version?.version ?? random.integer(0, 2) };
      case "create_revision": // 0 tests for existence
        return { key, target, relation, operand: happens(random, 0.5) ? 0 : (version?.createRevision ?? 0) };
      case "mod_revision":
        return { key, target, relation, operand: this.revision(random, key) };
      case "lease":
        return { key, target, relation, operand: version?.lease ?? 0 };
    }
  }

  /** A value as it was seen, or one that begins with the same bytes. */
  private valueLike(version: KeyVersion | undefined): NamedValue {
    if (version === undefined) return { value: 1, length: valueIdBytes };
    const { value, length } = version;
    return { value, length: happens(this.transactions, 0.3) ? Math.max(valueIdBytes, length - 1) : length };
  }

  /** No key is put twice, or both put and deleted, because a branch is one revision, with one version per key. */
  private branch(): readonly Operation[] {
    const { transactions: random } = this;
    const branch: Operation[] = [];
    for (let wanted = random.integer(1, 4); wanted > 0; wanted--) {
      const operation = happens(random, 0.25)
        ? this.query(random)
        : withoutTtl(this.simple(random, { conditions: false }));
      if (!branch.some((other) => conflicts(operation, other))) branch.push(operation);
    }
    return branch;
  }

  private revision(random: Random, key: string): number {
    return happens(random, 0.05) ? impossibleRevision : (this.revisions.get(key) ?? 0);
  }

  private key(random: Random): string {
    return pick(random, this.plan.keys);
  }

  /** Each attempt writes unique values, which reveal which attempt took effect. */
  withValues(command: Command, newValue: () => ValueId): Command {
    if (command.kind === "set" || command.kind === "erase" || command.kind === "lease") return command;
    if (command.kind !== "txn") return this.withValue(command, newValue);
    // A repair must not confuse the values of one revision that have the same length and checksum.
    const withValue = (operation: SimpleCommand): SimpleCommand =>
      operation.kind === "put" && this.plan.faults.has("segment-rot")
        ? { ...operation, value: sealedIds.min + newValue(), length: this.plan.valueBytesMax }
        : this.withValue(operation, newValue);
    const fill = (branch: readonly Operation[]): readonly Operation[] =>
      branch.map((operation) => (isQuery(operation) ? operation : withValue(operation)));
    return { ...command, then: fill(command.then), else: fill(command.else) };
  }

  private withValue(command: SimpleCommand, newValue: () => ValueId): SimpleCommand {
    if (command.kind !== "put") return command;
    const length = Math.max(valueIdBytes, this.random.integer(0, this.plan.valueBytesMax));
    return { ...command, value: newValue(), length };
  }

  learnFromWrite(command: Command, response: CommandResponse | undefined): void {
    if (response?.lease?.kind === "granted") this.leases.push(response.lease.id);
    if (response === undefined || (command.kind !== "put" && command.kind !== "delete")) return;
    if (response.status === "ok") this.revisions.set(command.key, response.modRevision);
    else this.revisions.delete(command.key);
  }

  /** `keys` lists every key that the query covered. */
  learnFromRead(keys: readonly string[], found: readonly FoundKey[]): void {
    for (const key of keys) {
      const version = found.find((item) => item.key === key)?.version;
      this.revisions.set(key, version?.modRevision ?? 0);
      if (version === undefined) this.versions.delete(key);
      else this.versions.set(key, version);
    }
  }
}

export function drawRange(random: Random, { keys, recordShare }: Plan): KeySpan {
  if (recordShare > 0 && happens(random, 0.6)) return spanOfPrefix(pick(random, deployedPrefixes));
  const start = pick(random, keys);
  return { start, end: String.fromCharCode(start.charCodeAt(0) + random.integer(1, 3)) };
}

/** A transaction grants no leases. */
function withoutTtl(command: SimpleCommand): SimpleCommand {
  return command.kind === "put" ? { ...command, ttlMs: 0 } : command;
}
