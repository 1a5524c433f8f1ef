/**
 * Refuses a put by hand that contradicts what an apply has recorded (src/lib/documents/misfits.ts). The leader checks a write
 * before it proposes it, so every protocol and every client gets an ordinary error. It also refuses a deployment that would
 * leave those records outdated (unrecorded_deployments.ts).
 *
 * The verdict is the one that the write would get in the log. The leader sees only the applied state, so a write waits for the
 * earlier writes that could change its verdict, and for the entries of earlier leaders. No other write waits.
 *
 * As an exception, a lease for a key without a record does not wait for a put by hand that creates the key. No deployment has
 * that key, and every heartbeat under a deployed prefix would otherwise wait.
 */
import { Rights } from "../auth/rights.ts";
import { decode } from "../lib/bytes/codec.ts";
import { SortedKeys } from "../lib/collections/sorted_keys.ts";
import type { ProaError } from "../lib/errors.ts";
import { displayKey } from "../lib/text/key_text.ts";
import {
  anyValue,
  type HandPut,
  type Misfit,
  misfitError,
  misfitOf,
  type RecordedKeys,
} from "../lib/documents/misfits.ts";
import { mark } from "../lib/simulation.ts";
import { fitsType, type ValueType } from "../lib/documents/value_types.ts";
import type { GroupId } from "../raft/mod.ts";
import type { NodeService, TypeIndex, WriteCheck, WriteOutcome } from "../store/groups/mod.ts";
import {
  areSingleKeyCommands,
  CommandCursor,
  decodeOnce,
  decodeTxn,
  deploymentOperation,
  keyBytes,
  keyText,
  readOnce,
  someCommand,
  typeChanges,
} from "../wire/mod.ts";
import type { Access } from "./access/access.ts";
import { anonymousCaller } from "./access/caller.ts";
import { emptyQuery } from "./access/freshness.ts";
import { spaceOf } from "./group.ts";
import type { ServiceRequest } from "./request.ts";
import { unrecordedError, unrecordedKeyIn } from "./unrecorded_deployments.ts";

/** What the proposal of one write needs. */
export interface TypedWrite {
  readonly check: WriteCheck | null;
  /** Takes the outcome of the proposal, and passes on the outcome for the caller. */
  readonly end: (outcome: WriteOutcome, done: (outcome: WriteOutcome) => void) => void;
}

/** A write that may change the verdict on a later one. */
interface Retyping {
  readonly group: GroupId;
  /** The types that it may set, by {@link keyText}. Either branch of a transaction may set one. */
  readonly types: ReadonlyMap<string, readonly ValueType[]>;
  /** The keys of `types`. */
  readonly keys: SortedKeys;
  /** False if it only has contested puts. Otherwise it may be the first deployment of a prefix. */
  readonly changesRecords: boolean;
  /** The prefixes that it may deploy. */
  readonly prefixes: readonly string[];
}

/** Looks at one put. `isDeleted` tells the keys that its branch deletes. */
type Finder<Found> = (put: CommandCursor, isDeleted: ((key: string) => boolean) | null) => Found | null;

interface Refusal {
  readonly key: string;
  readonly misfit: Misfit;
}

export class TypeGuard {
  /** Proposed, and not applied on this node yet. */
  private readonly inFlight = new Set<Retyping>();

  constructor(
    private readonly node: NodeService,
    private readonly access: Access,
  ) {}

  /** Null for the usual write, which needs nothing. Otherwise the caller must propose the write at once. */
  begin(request: ServiceRequest): TypedWrite | null {
    const { node } = this;
    const { group, body } = request;
    if (request.isFromEtcd === true || request.isFromLeader === true) return null;
    const index = node.typesOf(group);
    if (index === null) return null;
    const contested = index.isEmpty ? null : contestedKeys(body, index, this.inFlight);
    const isSimple = areSingleKeyCommands(body);
    const isSuspect =
      contested !== null ||
      this.dependsOnUnapplied(request, index) ||
      (!isSimple && this.mayOutdateRecords(request, index));
    const records = isSimple ? null : recordsSetBy(body, !index.isEmpty || this.inFlight.size > 0);
    let types = records?.types ?? null;
    if (!isSuspect && types === null) return null;
    const check = isSuspect ? this.checkOf(request) : null;
    const changesRecords = types !== null;
    for (const key of contested ?? []) (types ??= new Map<string, ValueType[]>()).getOrInsert(key, []);
    const prefixes = records?.prefixes ?? [];
    const retyping = types && {
      group,
      types,
      changesRecords,
      prefixes,
      keys: new SortedKeys(types.keys()),
    };
    if (retyping !== null) this.inFlight.add(retyping);
    const end: TypedWrite["end"] = (outcome, done) => {
      if (retyping !== null) this.inFlight.delete(retyping);
      if (outcome.kind !== "notApplied" || outcome.error?.reason !== "wrong_type") return done(outcome);
      this.confirm(request, outcome, done);
    };
    return { check, end };
  }

  /** Whether a write that this node has not applied yet may make it refuse the request. */
  private dependsOnUnapplied({ group, body }: ServiceRequest, index: TypeIndex): boolean {
    const { inFlight } = this;
    if (!this.node.hasAppliedEarlierTerms(group)) return findIn(body, index, () => true) !== null;
    if (inFlight.size === 0) return false;
    const find: Finder<true> = (cursor) => {
      const put = handPutOf(cursor);
      return inFlight.values().some((one) => one.group === group && mayRefuse(one, put)) || null;
    };
    return findIn(body, index, find) !== null;
  }

  /** Whether the request is a deployment without records, of a key that is deployed or may be by an unapplied write. */
  private mayOutdateRecords({ group, body }: ServiceRequest, index: TypeIndex): boolean {
    const isUnsettled =
      !this.node.hasAppliedEarlierTerms(group) ||
      this.inFlight.values().some((one) => one.group === group && one.changesRecords);
    if (isUnsettled) return unrecordedKeyIn(body, index, () => true) !== null;
    return !index.isEmpty && unrecordedKeyIn(body, index) !== null;
  }

  private checkOf(request: ServiceRequest): WriteCheck {
    const { node } = this;
    const { group } = request;
    const errorIn = (commands: Uint8Array): ProaError | null => {
      const index = node.typesOf(group);
      return index && this.errorIn(commands, request, index);
    };
    return function* (commands, backlogBytes) {
      if (!node.hasAppliedEarlierTerms(group) || backlogBytes > 0) {
        mark("types: put waits for earlier writes");
        return "later";
      }
      yield commands.length >> 6;
      return errorIn(commands);
    };
  }

  /**
   * A refusal reaches no quorum, so it could rest on types that a newer leader or a follower has already replaced. A
   * linearizable read rules that out. If the verdict no longer holds, the router tries the write again.
   */
  private confirm(request: ServiceRequest, refusal: WriteOutcome, done: (outcome: WriteOutcome) => void): void {
    const { node } = this;
    const { group, body } = request;
    node.read(group, { queries: emptyQuery, count: 1, consistency: "linearizable" }, ({ kind }) => {
      const index = kind === "answered" ? node.typesOf(group) : null;
      const holds = index !== null && this.errorIn(body, request, index) !== null;
      done(holds ? refusal : { kind: "notApplied", reason: "noLeader", leader: null });
    });
  }

  private errorIn(commands: Uint8Array, request: ServiceRequest, index: TypeIndex): ProaError | null {
    const unrecorded = unrecordedKeyIn(commands, index);
    if (unrecorded !== null) return unrecordedError(unrecorded);
    const refusal = refusalIn(commands, index);
    return refusal && this.errorOf(request, refusal);
  }

  /** Only a user who may read a key learns its type or its name. */
  private errorOf({ group, caller = anonymousCaller }: ServiceRequest, refusal: Refusal): ProaError {
    const rights = this.access.rightsOf(caller, spaceOf({ node: this.node, group }));
    const mayRead = (key: Uint8Array): boolean => rights instanceof Rights && rights.mayReadKey(key);
    return misfitError(`put ${displayKey(keyBytes(refusal.key))}`, refusal, mayRead);
  }
}

function handPutOf(put: CommandCursor): HandPut {
  return { key: put.keyText(), value: put.valueView(), hasLease: put.lease > 0 || put.ttlMs > 0 };
}

function mayRefuse({ types, keys, prefixes }: Retyping, { key, value, hasLease }: HandPut): boolean {
  const own = types.get(key);
  if (own?.some((type) => !fitsType(type, value)) === true) return true;
  if (hasLease) return own !== undefined || prefixes.some((prefix) => key.startsWith(prefix));
  return keys.hasBelow(key) || keys.above(key).length > 0;
}

/** The records of `index`, with other values. */
function withValues(index: TypeIndex, valueOf: RecordedKeys["valueOf"]): RecordedKeys {
  return {
    recordOf: (key) => index.recordOf(key),
    recordedAbove: (key) => index.recordedAbove(key),
    keysAbove: (key) => index.keysAbove(key),
    recordsBelow: (key) => index.recordsBelow(key),
    keysBelow: (key) => index.keysBelow(key),
    isDeployed: (key) => index.isDeployed(key),
    valueOf,
  };
}

/** The keys of the puts that are refused, or would be if an earlier write had stored a recorded key; null for none. */
function contestedKeys(
  commands: Uint8Array,
  index: TypeIndex,
  inFlight: ReadonlySet<Retyping>,
): readonly string[] | null {
  let keys: string[] | null = null;
  findIn(commands, index, (cursor) => {
    if (!index.mayConcern(cursor)) return null;
    const put = handPutOf(cursor);
    const worst = withValues(index, (key) => (index.recordOf(key) === null ? index.valueOf(key) : anyValue));
    const isDeployed = (key: string): boolean =>
      index.isDeployed(key) || inFlight.values().some((one) => one.changesRecords);
    if (misfitOf(put, { ...worst, isDeployed }) !== null) (keys ??= []).push(put.key);
    return null;
  });
  return keys;
}

function refusalIn(commands: Uint8Array, index: TypeIndex): Refusal | null {
  return findIn(commands, index, (cursor, isDeleted) => {
    if (!index.mayConcern(cursor)) return null;
    const put = handPutOf(cursor);
    const keys = isDeleted === null ? index : withValues(index, (key) => (isDeleted(key) ? null : index.valueOf(key)));
    const misfit = misfitOf(put, keys);
    return misfit && { key: put.key, misfit };
  });
}

/** The first result of `find` for a put by hand. Conditions are ignored, and both branches of a transaction count. */
function findIn<Found>(commands: Uint8Array, index: TypeIndex, find: Finder<Found>): Found | null {
  for (const command = new CommandCursor(commands); command.next();) {
    if (command.annotation?.isDeployment === true) continue;
    let found: Found | null = null;
    if (command.kind === "put") found = find(command, null);
    else if (command.kind === "txn") {
      const txn = decodeTxn(command.body());
      found = findInBranch(txn.then, index, find) ?? findInBranch(txn.else, index, find);
    } else if (command.kind === "once") {
      found = findIn(readOnce(command.body()).commands, index, find);
      // The retry of an applied request must get its result.
      if (found !== null && !index.isNewRequest(decodeOnce(command.body()))) found = null;
    }
    if (found !== null) return found;
  }
  return null;
}

/** A deployment is not checked, and neither is a key whose type the branch sets. */
function findInBranch<Found>(branch: Uint8Array, index: TypeIndex, find: Finder<Found>): Found | null {
  const named = new Set<string>();
  for (const operation = new CommandCursor(branch); operation.next();) {
    if (operation.kind === "deployment") return null;
    if (operation.kind === "types")
      for (const { key } of decode(typeChanges, operation.body())) named.add(keyText(key));
  }
  let deletes: ((key: string) => boolean) | undefined;
  const isDeleted = (key: string): boolean => (deletes ??= deletesOf(branch))(key);
  return findIn(branch, index, (put, inner) =>
    named.size > 0 && named.has(put.keyText()) ? null : find(put, inner ?? isDeleted),
  );
}

function deletesOf(branch: Uint8Array): (key: string) => boolean {
  const keys = new Set<string>();
  const ranges: (readonly [string, string | null])[] = [];
  for (const operation = new CommandCursor(branch); operation.next();) {
    if (operation.kind === "delete") keys.add(operation.keyText());
    else if (operation.kind === "deleteRange") ranges.push([operation.keyText(), operation.endText()]);
  }
  return (key) => keys.has(key) || ranges.some(([start, end]) => key >= start && (end === null || key < end));
}

/** Null if the commands change no type. The delete of a range sets none, but it clears types if there are any. */
function recordsSetBy(
  commands: Uint8Array,
  hasTypes: boolean,
): { readonly types: Map<string, ValueType[]>; readonly prefixes: readonly string[] } | null {
  const prefixes: string[] = [];
  let types = null as Map<string, ValueType[]> | null; // `visit` sets it, which the compiler does not see
  const visit = (command: CommandCursor): boolean => {
    if (command.kind === "txn") {
      const txn = decodeTxn(command.body());
      for (const branch of [txn.then, txn.else]) someCommand(branch, visit);
    } else if (command.kind === "deleteRange" && hasTypes) types ??= new Map();
    else if (command.kind === "deployment") {
      types ??= new Map();
      prefixes.push(keyText(decode(deploymentOperation, command.body()).prefix));
    } else if (command.kind === "types") {
      types ??= new Map();
      for (const { key, type } of decode(typeChanges, command.body()))
        if (type !== null) types.getOrInsert(keyText(key), []).push(type.type);
    }
    return false;
  };
  someCommand(commands, visit);
  return types && { types, prefixes };
}
