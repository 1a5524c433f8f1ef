/**
 * One state of the reference store. It deliberately reimplements `src/store` as an independent model: with shared code,
 * both would have the same bugs and agree. A command replaces fields and changes no object, so copies are cheap.
 */
import { isDeepStrictEqual } from "node:util";
import { assert, unreachable } from "../../lib/assert.ts";
import type { Index, Millis } from "../../raft/mod.ts";
import { type Annotation, defaultSettings, type LeaseCheckpoint, type RulesChange } from "../../wire/mod.ts";
import type { CommandResponse, OperationResponse, LeaseResponse } from "../workload/responses.ts";
import {
  annotationOf,
  type Command,
  type Condition,
  type Transaction,
  type LeaseRequest,
} from "../workload/commands.ts";
import {
  isIn,
  isQuery,
  type KeySpan,
  type Operation,
  type SimpleCommand,
  spanOf,
  spanOfPrefix,
} from "../workload/operations.ts";
import {
  type Change,
  type Gap,
  isUnleased,
  keptChanges,
  oldestOf,
  sparedDeletes,
  versionsOf,
} from "./reference_history.ts";
import { simulation } from "../../lib/simulation.ts";
import {
  evicted,
  numbered,
  withEdit,
  missesSubject,
  type Past,
  type TypeChange,
  typesAt,
  withCheck,
  withDeployment,
  withFloor,
  withRangeDelete,
  withTypes,
} from "./reference_past.ts";
import type { KeyType } from "../../lib/documents/value_types.ts";
import type { Records } from "../workload/records.ts";
import { type PolicyRejection, ReferencePolicy } from "./reference_policy.ts";
import { compareValues, type FoundKey, type KeyVersion } from "../workload/versions.ts";

export interface Lease {
  readonly id: number;
  readonly ttlMs: number;
  /** Ends with its last key. */
  readonly bound: boolean;
  /** Whether each new leader restarts the TTL, as in etcd. */
  readonly restarts: boolean;
  /** The sequence numbers of its grant, and of its grant or latest renewal. */
  readonly granted: number;
  readonly renewal: number;
  /** When the first node began to apply that grant or renewal. No client counts from a later time. */
  readonly startedAt: Millis;
  /** The remaining time according to the log, and the entry that recorded it. */
  readonly remainingMs: number;
  readonly recordedIndex: Index;
}

export class ReferenceStore {
  /** The entry that is applied, and when the first node began to apply it. */
  entry = { index: 0, startedAt: 0 };
  /** The author that the log has named for the command that is applied; empty for none. */
  author = "";
  revision = 1;
  /** The oldest readable revision. */
  compactedRevision = 1;
  /** The revisions that epochs have skipped, in order. */
  gaps: readonly Gap[] = [];
  settings = defaultSettings;
  policy = new ReferencePolicy();
  keys: ReadonlyMap<string, KeyVersion> = new Map();
  /** In the order of their grants. */
  leases: ReadonlyMap<number, Lease> = new Map();
  /** How many grants and renewals there were. */
  leaseSequence = 0;
  /** Oldest first. */
  typeChanges: readonly TypeChange[] = [];
  /** In the order of the prefixes. */
  pasts: readonly Past[] = [];
  private lastChange: Change | null = null;
  /** Of the command that is executed. */
  private annotation: Annotation | null = null;

  copy(): ReferenceStore {
    const prototype: object = ReferenceStore.prototype;
    return Object.assign(Object.create(prototype) as ReferenceStore, this);
  }

  /** Whether a command has changed this copy of `original`. */
  hasChangedSince(original: ReferenceStore): boolean {
    return contents.some((name) => this[name] !== original[name]);
  }

  /** Also compares the annotation of the newest revision, so a call explains only a revision that has its own (I17). */
  equals(other: ReferenceStore): boolean {
    return (
      contents.every((name) => this[name] === other[name] || isDeepStrictEqual(this[name], other[name])) &&
      isDeepStrictEqual(this.lastChange?.annotation, other.lastChange?.annotation)
    );
  }

  enterEpoch(epoch: number): void {
    this.leaseSequence = Math.max(this.leaseSequence, epoch);
    if (epoch <= this.revision) return;
    // Without a write between two epochs, the beginning of the first is skipped too.
    const merged = this.gaps.find(({ after }) => after === this.revision);
    this.gaps = [
      ...this.gaps.filter((gap) => gap !== merged),
      { before: merged?.before ?? this.revision, after: epoch },
    ];
    this.revision = epoch;
  }

  /** The revision that lies `count` writes back; negative if there are fewer writes. */
  revisionBefore(count: number): number {
    let revision = this.revision - count;
    for (const { before, after } of this.gaps.toReversed()) if (revision < after) revision -= after - before;
    return revision;
  }

  /** The number of writes after `revision`. */
  writesAfter(revision: number): number {
    const skipped = this.gaps.map(({ before, after }) => Math.max(0, after - Math.max(before, revision)));
    return this.revision - revision - skipped.reduce((sum, count) => sum + count, 0);
  }

  /** The changes after `revision`, in order. */
  changesAfter(revision: number): readonly Change[] {
    const changes: Change[] = [];
    for (let one = this.lastChange; one !== null && one.revision > revision; one = one.earlier) changes.push(one);
    return changes.reverse();
  }

  /** The keys of a span in order, as they were at `revision`. */
  find(span: KeySpan, revision = this.revision): readonly FoundKey[] {
    const versions = new Map<string, KeyVersion | null>(this.keys);
    for (const { key, previous } of this.changesAfter(revision).toReversed()) versions.set(key, previous);
    const found: FoundKey[] = [];
    for (const [key, version] of versions) if (version !== null && isIn(key, span)) found.push({ key, version });
    return found.sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  typesAt(span: KeySpan, revision = this.revision): ReadonlyMap<string, KeyType> {
    return typesAt(this.typeChanges, span, revision);
  }

  /** Forgets the deployments up to `revision`, each prefix of which nothing remains, and the types of such keys. */
  private erase(revision: number): void {
    const floor = Math.min(revision, this.compactedRevision);
    const remains = ({ prefix, deployments, edits, merged }: Past): boolean =>
      [deployments, edits, merged, this.find(spanOfPrefix(prefix))].some(({ length }) => length > 0);
    const later = this.pasts.flatMap((past) => past.spared.filter((one) => one.revision > floor));
    const spared = [...new Set(later), ...sparedDeletes(this, floor)];
    const pasts = this.pasts
      .map((past) => ({ ...withFloor(past, floor), spared: spared.filter(({ key }) => key.startsWith(past.prefix)) }))
      .filter(remains);
    if (!isDeepStrictEqual(pasts, this.pasts)) this.pasts = pasts;
    const isUnused = ({ key }: TypeChange): boolean => {
      const oldest = oldestOf(this, spanOf({ key }));
      const own = this.typeChanges.filter((one) => one.key === key);
      const readable = own.filter((_, at) => (own[at + 1]?.revision ?? Infinity) > oldest);
      const hasVersion = versionsOf(this, key).length + keptChanges(this, key).length > 0;
      return !hasVersion && readable.every(({ type }) => type?.type !== "null");
    };
    if (this.typeChanges.some(isUnused)) this.typeChanges = this.typeChanges.filter((one) => !isUnused(one));
  }

  keysOn(lease: number): readonly string[] {
    return [...this.keys.keys()].filter((key) => this.keys.get(key)?.lease === lease).sort();
  }

  execute(command: Command): CommandResponse {
    this.annotation = annotationOf(command);
    const { revision } = this;
    const response = this.executeCommand(command);
    if (this.revision > revision) this.recordEdit();
    this.annotation = null;
    for (const { id, bound } of this.leases.values())
      if (bound && this.keysOn(id).length === 0) this.endLease(id, "revoke");
    return response;
  }

  /** Returns null if the changes were applied. */
  changePolicy(changes: readonly RulesChange[]): PolicyRejection | null {
    const after = this.policy.after(changes);
    if (typeof after === "string") return after;
    this.policy = after;
    return null;
  }

  /** Records the remaining time of a lease, unless it was renewed since. */
  checkpoint({ id, renewal, remainingMs }: LeaseCheckpoint): void {
    const lease = this.leases.get(id);
    if (lease?.renewal === renewal && remainingMs < lease.remainingMs)
      this.leases = withEntry(this.leases, id, { ...lease, remainingMs, recordedIndex: this.entry.index });
  }

  /** Deletes a lease and its keys in one revision, and returns the number of keys. */
  endLease(id: number, cause: "revoke" | "expiry"): number {
    const keys = this.keysOn(id);
    if (keys.length > 0) this.revision++;
    for (const key of keys) this.add({ key, version: null, revision: this.revision, cause });
    this.leases = withEntry(this.leases, id, null);
    return keys.length;
  }

  holds(condition: Condition): boolean {
    const { key, end = `${key}\0` } = condition;
    const found = this.find({ start: key, end });
    return found.length === 0 ? holdsFor(null, condition) : found.every(({ version }) => holdsFor(version, condition));
  }

  private executeCommand(command: Command): CommandResponse {
    if (command.kind === "txn") return this.executeTxn(command);
    if (command.kind === "lease") return this.executeLease(command.request);
    if (command.kind === "erase") {
      this.erase(command.revision);
      return this.emptyResponse;
    }
    if (command.kind === "set") {
      this.settings = { ...this.settings, ...command.settings };
      this.pasts = evicted(this.pasts, this.settings.history_deployments);
      return this.emptyResponse;
    }
    const ifRevision = command.kind === "deleteRange" ? null : command.ifRevision;
    const modRevision = command.kind === "deleteRange" ? 0 : (this.keys.get(command.key)?.modRevision ?? 0);
    if (ifRevision !== null && ifRevision !== modRevision)
      return { ...this.emptyResponse, status: "preconditionFailed", modRevision };
    const missing = this.missingLease([command]);
    if (missing !== null) return missing;
    const ttlMs = command.kind === "put" ? command.ttlMs : 0;
    const lease = ttlMs > 0 ? this.grant({ id: 0, ttlMs, bound: true, restarts: false }) : null;
    const revision = this.revision + 1;
    const changed = this.change(command, revision, lease?.id);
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

  private executeLease(request: LeaseRequest): CommandResponse {
    const { id } = request;
    const lease = this.leases.get(id);
    if (request.kind === "grant") {
      if (lease !== undefined) return { ...this.emptyResponse, status: "leaseExists" };
      const restarts = request.etcd !== undefined;
      return { ...this.emptyResponse, lease: this.grant({ id, ttlMs: request.ttlMs, bound: false, restarts }) };
    }
    if (lease === undefined) return { ...this.emptyResponse, status: "leaseNotFound", lease: { kind: "missing", id } };
    if (request.kind === "renew") return { ...this.emptyResponse, lease: this.start(lease, ++this.leaseSequence) };
    const changed = this.endLease(id, "revoke");
    return { ...this.emptyResponse, changed };
  }

  private grant(lease: Pick<Lease, "id" | "ttlMs" | "bound" | "restarts">): LeaseResponse {
    do this.leaseSequence++;
    while (lease.id === 0 && this.leases.has(this.leaseSequence));
    const granted = this.leaseSequence;
    return this.start({ ...lease, id: lease.id === 0 ? granted : lease.id, granted }, granted);
  }

  private start(lease: Pick<Lease, "id" | "ttlMs" | "bound" | "restarts" | "granted">, renewal: number): LeaseResponse {
    const { id, ttlMs } = lease;
    const { index: recordedIndex, startedAt } = this.entry;
    this.leases = withEntry(this.leases, id, { ...lease, renewal, startedAt, remainingMs: ttlMs, recordedIndex });
    return { kind: "granted", id, ttlMs };
  }

  private executeTxn(txn: Transaction): CommandResponse {
    const succeeded =
      txn.conditions.every((condition) => this.holds(condition)) &&
      !missesSubject(this.pasts, txn.records?.then.deployment);
    const branch = succeeded ? txn.then : txn.else;
    const missing = this.missingLease(branch);
    if (missing !== null) return missing;
    const revision = this.revision + 1;
    let changed = 0;
    const executeOperation = (operation: Operation): OperationResponse => {
      if (isQuery(operation)) return { kind: "query", revision: this.revision, found: this.find(spanOf(operation)) };
      const count = this.change(operation, revision);
      changed += count;
      return operation.kind === "put" ? { kind: "put", modRevision: revision } : { kind: "delete", deleted: count };
    };
    const operations = branch.map(executeOperation);
    const { types, deployment } = txn.records?.[succeeded ? "then" : "else"] ?? {};
    const isCheck = deployment?.restores === 0 && deployment.subject !== undefined;
    if (isCheck) this.pasts = withCheck(this.pasts, deployment);
    if (changed > 0) this.record({ types, deployment: isCheck ? undefined : deployment });
    return { ...this.emptyResponse, changed, txn: { succeeded, operations } };
  }

  private record({ types = [], deployment }: Records = {}): void {
    const { revision, author, annotation, settings } = this;
    this.typeChanges = withTypes(this.typeChanges, types, revision);
    if (deployment === undefined) return;
    const origin = { revision, author, message: annotation?.message ?? "" };
    this.pasts = withDeployment(this.pasts, deployment, origin).flatMap((past) =>
      past.prefix === deployment.prefix && deployment.restores === 0
        ? evicted([past], settings.history_deployments)
        : past,
    );
  }

  /** The newest revision is an edit of each prefix that it has changed, unless it is a deployment of that prefix. */
  private recordEdit(): void {
    const { revision, pasts } = this;
    const keys = this.changesAfter(revision - 1).flatMap((change) => (isUnleased(change) ? change.key : []));
    const isEdited = (past: Past): boolean =>
      keys.some((key) => key.startsWith(past.prefix)) && numbered(past)[0]?.revision !== revision;
    if (pasts.some(isEdited))
      this.pasts = pasts.map((past) => (isEdited(past) ? withEdit(past, revision, simulation.keptEditsMax) : past));
  }

  /** Applies the command, ignoring its condition, and returns the number of changed keys. */
  private change(command: SimpleCommand, revision: number, grantedLease?: number): number {
    if (command.kind !== "put") {
      const span = spanOf(command);
      const found = this.find(span);
      for (const { key } of found) this.add({ key, version: null, revision, cause: "command" });
      if (found.length > 0 && span.end !== `${span.start}\0`)
        this.record({ types: Array.from(this.typesAt(span).keys(), (key) => ({ key, type: null })) });
      this.pasts = withRangeDelete(this.pasts, span, this.revision);
      return found.length;
    }
    const { key, value, length } = command;
    const before = this.keys.get(key);
    const createRevision = before?.createRevision ?? revision;
    const lease = grantedLease ?? command.lease;
    const count = (before?.version ?? 0) + 1;
    const version = { value, length, createRevision, modRevision: revision, version: count, lease };
    this.add({ key, version, revision, cause: "command" });
    return 1;
  }

  private add({ key, version, revision, cause }: Omit<Change, "previous" | "earlier" | "author" | "annotation">): void {
    const previous = this.keys.get(key) ?? null;
    const { author, annotation } = this;
    this.lastChange = { key, version, revision, cause, previous, author, annotation, earlier: this.lastChange };
    this.keys = withEntry(this.keys, key, version);
    this.revision = revision;
  }
}

const contents = [
  "revision",
  "compactedRevision",
  "leaseSequence",
  "keys",
  "leases",
  "settings",
  "policy",
  "typeChanges",
  "pasts",
] as const;

/** A copy in which `key` has the value, or is deleted. */
function withEntry<K, V>(map: ReadonlyMap<K, V>, key: K, value: V | null): ReadonlyMap<K, V> {
  const copy = new Map(map);
  if (value === null) copy.delete(key);
  else copy.set(key, value);
  return copy;
}

function holdsFor(version: KeyVersion | null, { target, relation, operand }: Condition): boolean {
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
