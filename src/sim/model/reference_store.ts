/**
 * The reference store: every version of every key, by the entry that wrote it. It deliberately reimplements `src/store` as
 * an independent model: with shared code, both would have the same bugs and agree.
 */
import { assert, unreachable } from "../../lib/assert.ts";
import type { Index } from "../../raft/mod.ts";
import { defaultSettings, type LeaseRenewalId } from "../../wire/mod.ts";
import type { CommandResponse, OperationResponse } from "../workload/responses.ts";
import type { Command, SetCommand } from "../workload/commands.ts";
import type { LeaseRequestCommand } from "../workload/lease_commands.ts";
import { isQuery, type Operation, type Query, type SimpleCommand } from "../workload/operations.ts";
import type { ReferenceLeases } from "./reference_leases.ts";
import type { Change } from "./reference_history.ts";
import type { Condition, Transaction } from "../workload/transactions.ts";
import { check } from "../run/violation.ts";
import { compareValues, type FoundKey, type KeyVersion, type ValueId } from "../workload/versions.ts";

interface IndexedChange {
  readonly index: Index;
  /** Null: the key was deleted. */
  readonly version: KeyVersion | null;
}

export class ReferenceStore {
  revision = 1;
  /** The oldest readable revision. */
  compactedRevision = 1;
  /** The lowest revision retention ever configured; 0 once a byte limit applies as well. */
  private retentionMin = defaultSettings.history_revisions;
  /** Every change of every key, in order. */
  readonly log: Change[] = [];
  /** Every value that was ever written to a key. */
  readonly written = new Set<ValueId>();
  /** The keys that were deleted with their leases, and their values at that time. */
  readonly deletedWithLease: { readonly key: string; readonly value: ValueId }[] = [];
  /** The changes of each key, in index order. */
  private readonly changes = new Map<string, IndexedChange[]>();

  constructor(readonly leases: ReferenceLeases) {}

  /** Applies a command of entry `index`. Commands must be passed in log order. */
  execute(command: Command, index: Index): CommandResponse {
    const response = this.executeCommand(command, index);
    this.leases.endUnused((id) => this.keysOn(id).length > 0);
    return response;
  }

  private executeCommand(command: Command, index: Index): CommandResponse {
    if (command.kind === "txn") return this.executeTxn(command, index);
    if (command.kind === "set") return this.set(command);
    if (command.kind === "lease") return this.executeLease(command, index);
    const ifRevision = command.kind === "deleteRange" ? null : command.ifRevision;
    const modRevision = command.kind === "deleteRange" ? 0 : (this.latest(command.key)?.modRevision ?? 0);
    if (ifRevision !== null && ifRevision !== modRevision)
      return { ...this.emptyResponse, status: "preconditionFailed", modRevision };
    const missing = this.missingLease([command]);
    if (missing !== null) return missing;
    const ttlMs = command.kind === "put" ? command.ttlMs : 0;
    const lease = ttlMs > 0 ? this.leases.grant(0, ttlMs, true) : null;
    const revision = this.revision + 1;
    const changed = this.change(command, { index, revision, lease: lease?.id ?? null });
    if (changed > 0) this.revision = revision;
    return { ...this.emptyResponse, modRevision: command.kind === "put" ? revision : 0, changed, lease };
  }

  /** The result of a command that changed nothing. */
  private get emptyResponse(): CommandResponse {
    return { status: "ok", revision: this.revision, modRevision: 0, changed: 0, txn: null, lease: null };
  }

  /** The result if one of `operations` attaches a key to a missing lease; otherwise null. */
  private missingLease(operations: readonly Operation[]): CommandResponse | null {
    const missing = operations.find((one) => one.kind === "put" && one.lease > 0 && !this.leases.has(one.lease));
    if (missing?.kind !== "put") return null;
    return { ...this.emptyResponse, status: "leaseNotFound", lease: { kind: "missing", id: missing.lease } };
  }

  private executeLease({ request }: LeaseRequestCommand, index: Index): CommandResponse {
    if (request.kind === "grant") {
      const lease = this.leases.grant(request.id, request.ttlMs, false);
      return lease === null ? { ...this.emptyResponse, status: "leaseExists" } : { ...this.emptyResponse, lease };
    }
    if (!this.leases.has(request.id))
      return { ...this.emptyResponse, status: "leaseNotFound", lease: { kind: "missing", id: request.id } };
    if (request.kind === "renew") return { ...this.emptyResponse, lease: this.leases.renew(request.id) };
    const changed = this.endLease(request.id, index);
    return { ...this.emptyResponse, changed };
  }

  /** Applies a leader's expiry of a lease. */
  expire(expiry: LeaseRenewalId, index: Index): void {
    if (this.leases.expires(expiry)) this.endLease(expiry.id, index);
  }

  /** Deletes the keys of a lease in one revision, and returns how many. */
  private endLease(id: number, index: Index): number {
    const keysToDelete = this.keysOn(id);
    if (keysToDelete.length > 0) this.revision++;
    for (const key of keysToDelete) {
      const version = this.latest(key);
      if (version !== null) this.deletedWithLease.push({ key, value: version.value });
      this.add(key, null, { index, revision: this.revision });
    }
    this.leases.end(id);
    return keysToDelete.length;
  }

  private keysOn(lease: number): readonly string[] {
    return [...this.changes.keys()].filter((key) => this.latest(key)?.lease === lease).sort();
  }

  /** The keys that a query asks for as they were after entry `index`. */
  foundAt(query: Query, index: Index): readonly FoundKey[] {
    return this.keysOf(query).flatMap((key) => {
      const version = this.changes.get(key)?.findLast((change) => change.index <= index)?.version ?? null;
      return version === null ? [] : [{ key, version }];
    });
  }

  private set({ settings }: SetCommand): CommandResponse {
    const { history_revisions, history_bytes } = settings;
    this.retentionMin = Math.min(
      this.retentionMin,
      history_revisions ?? Infinity,
      history_bytes === undefined ? Infinity : 0,
    );
    return this.emptyResponse;
  }

  /** Applies a leader's compaction, and checks that it retains at least what some setting required. */
  compact(revision: number): void {
    check(
      revision <= this.revision - this.retentionMin,
      "compaction",
      () => `compacted to ${revision} of ${this.revision}, of which at least ${this.retentionMin} are to be kept`,
    );
    this.compactedRevision = Math.max(this.compactedRevision, revision);
  }

  private executeTxn(txn: Transaction, index: Index): CommandResponse {
    const succeeded = txn.conditions.every((condition) => this.holds(condition));
    const branch = succeeded ? txn.then : txn.else;
    const missing = this.missingLease(branch);
    if (missing !== null) return missing;
    const revision = this.revision + 1;
    let changed = 0;
    const executeOperation = (operation: Operation): OperationResponse => {
      if (isQuery(operation)) return { kind: "query", revision: this.revision, found: this.foundAt(operation, index) };
      const count = this.change(operation, { index, revision, lease: null });
      changed += count;
      if (count > 0) this.revision = revision;
      return operation.kind === "put" ? { kind: "put", modRevision: revision } : { kind: "delete", deleted: count };
    };
    const operations = branch.map(executeOperation);
    return { ...this.emptyResponse, changed, txn: { succeeded, operations } };
  }

  private holds(condition: Condition): boolean {
    const { key, end } = condition;
    if (end === undefined) return this.holdsFor(this.latest(key), condition);
    const versions = this.keysOf({ kind: "range", start: key, end }).flatMap((found) => this.latest(found) ?? []);
    return versions.length === 0
      ? this.holdsFor(null, condition)
      : versions.every((version) => this.holdsFor(version, condition));
  }

  private holdsFor(version: KeyVersion | null, { target, relation, operand }: Condition): boolean {
    const difference = differenceOf(version, target, operand);
    if (difference === null) return false;
    switch (relation) {
      case "=":
        return difference === 0;
      case "!=":
        return difference !== 0;
      case "<":
        return difference < 0;
      case ">":
        return difference > 0;
      default:
        return unreachable(relation);
    }
  }

  /**
   * Applies the command, ignoring its condition, and returns the number of changed keys. `lease` is the lease granted
   * for them, if any.
   */
  private change(
    command: SimpleCommand,
    at: { readonly index: Index; readonly revision: number; readonly lease: number | null },
  ): number {
    const { revision } = at;
    if (command.kind !== "put") {
      const keysToDelete = command.kind === "delete" ? [command.key] : this.keysOf({ ...command, kind: "range" });
      const present = keysToDelete.filter((key) => this.latest(key) !== null);
      for (const key of present) this.add(key, null, at);
      return present.length;
    }
    const { key, value, length } = command;
    const before = this.latest(key);
    const createRevision = before?.createRevision ?? revision;
    const lease = at.lease ?? command.lease;
    const count = (before?.version ?? 0) + 1;
    const version = { value, length, createRevision, modRevision: revision, version: count, lease };
    this.add(key, version, at);
    this.written.add(value);
    return 1;
  }

  private add(key: string, version: KeyVersion | null, at: { readonly index: Index; readonly revision: number }): void {
    this.log.push({ key, revision: at.revision, version, previous: this.latest(key) });
    let changes = this.changes.get(key);
    if (changes === undefined) this.changes.set(key, (changes = []));
    changes.push({ index: at.index, version });
  }

  private latest(key: string): KeyVersion | null {
    return this.changes.get(key)?.at(-1)?.version ?? null;
  }

  private keysOf(query: Query): readonly string[] {
    if (query.kind === "get") return [query.key];
    return [...this.changes.keys()].filter((key) => key >= query.start && key < query.end).sort();
  }
}

/** The condition's target minus its operand; null if a missing key's value is compared. */
function differenceOf(
  version: KeyVersion | null,
  target: Condition["target"],
  operand: Condition["operand"],
): number | null {
  if (typeof operand !== "number") return version === null ? null : compareValues(version, operand);
  switch (target) {
    case "version":
      return (version?.version ?? 0) - operand;
    case "create_revision":
      return (version?.createRevision ?? 0) - operand;
    case "mod_revision":
      return (version?.modRevision ?? 0) - operand;
    case "lease":
      return (version?.lease ?? 0) - operand;
    case "value":
      assert(false, "a value is compared with a value");
  }
}
