/**
 * Refuses a put by hand whose value does not have the type that an apply has recorded for its key. The leader checks a write
 * before it proposes it, so every protocol and every client gets an ordinary error.
 *
 * The verdict is the one that the write would get in the log. The leader sees only the applied types, so a write waits for the
 * earlier writes that could change its verdict, and for the entries of earlier leaders. No other write waits.
 */
import { Rights } from "../auth/rights.ts";
import { decode } from "../lib/codec.ts";
import { ProaError } from "../lib/errors.ts";
import { displayKey } from "../lib/key_text.ts";
import { mark } from "../lib/simulation.ts";
import { fitsType, type ValueType } from "../lib/value_types.ts";
import type { GroupId } from "../raft/mod.ts";
import type { NodeService, TypeIndex, WriteCheck, WriteOutcome } from "../store/groups/mod.ts";
import {
  areSingleKeyCommands,
  CommandCursor,
  decodeOnce,
  decodeTxn,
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

/** What the proposal of one write needs. */
export interface TypedWrite {
  readonly check: WriteCheck | null;
  /** Takes the outcome of the proposal, and passes on the outcome for the caller. */
  readonly end: (outcome: WriteOutcome, done: (outcome: WriteOutcome) => void) => void;
}

/** A write that may change types. */
interface Retyping {
  readonly group: GroupId;
  /** The types that it may set, by {@link keyText}. Either branch of a transaction may set one. */
  readonly types: ReadonlyMap<string, readonly ValueType[]>;
}

interface Misfit {
  readonly key: Uint8Array;
  readonly type: ValueType;
}

/** A type of its key that the value of `put` lacks; null if there is none. */
type MisfitFinder = (put: CommandCursor) => ValueType | null;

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
    const isSuspect = this.isSuspect(request, index);
    const types = areSingleKeyCommands(body) ? null : typesSetBy(body, !index.isEmpty || this.inFlight.size > 0);
    if (!isSuspect && types === null) return null;
    const check = isSuspect ? this.checkOf(request) : null;
    const retyping = types && { group, types };
    if (retyping !== null) this.inFlight.add(retyping);
    const end: TypedWrite["end"] = (outcome, done) => {
      if (retyping !== null) this.inFlight.delete(retyping);
      if (outcome.kind !== "notApplied" || outcome.error?.reason !== "wrong_type") return done(outcome);
      this.confirm(request, outcome, done);
    };
    return { check, end };
  }

  /** Whether the applied types or those of a write in flight may refuse the request. */
  private isSuspect({ group, body }: ServiceRequest, index: TypeIndex): boolean {
    const { inFlight } = this;
    if (!this.node.hasAppliedEarlierTerms(group)) return findMisfit(body, index, () => "text") !== null;
    if (!index.isEmpty && findMisfit(body, index, appliedFinder(index)) !== null) return true;
    if (inFlight.size === 0) return false;
    const find: MisfitFinder = (put) => {
      const key = put.keyText();
      for (const one of inFlight) {
        const type =
          one.group === group ? one.types.get(key)?.find((each) => !fitsType(each, put.valueView())) : undefined;
        if (type !== undefined) return type;
      }
      return null;
    };
    return findMisfit(body, index, find) !== null;
  }

  private checkOf(request: ServiceRequest): WriteCheck {
    const { node } = this;
    const { group } = request;
    const earlier = [...this.inFlight].filter((one) => one.group === group);
    const isRetyping = (): boolean => earlier.some((one) => this.inFlight.has(one));
    const errorIn = (commands: Uint8Array): ProaError | null => {
      const index = node.typesOf(group);
      const misfit = index && findMisfit(commands, index, appliedFinder(index));
      return misfit && this.errorOf(request, misfit);
    };
    return function* (commands, backlogBytes) {
      if (!node.hasAppliedEarlierTerms(group) || (backlogBytes > 0 && isRetyping())) {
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
      const holds = index !== null && findMisfit(body, index, appliedFinder(index)) !== null;
      done(holds ? refusal : { kind: "notApplied", reason: "noLeader", leader: null });
    });
  }

  /** The type is part of the record, so only a user who may read the key learns it. */
  private errorOf({ group, caller = anonymousCaller }: ServiceRequest, { key, type }: Misfit): ProaError {
    const rights = this.access.rightsOf(caller, spaceOf({ node: this.node, group }));
    const problem =
      rights instanceof Rights && rights.mayReadKey(key)
        ? `an apply has recorded the type ${type}, so the value must be ${expectations[type] ?? type}`
        : "the value does not have the type that an apply has recorded";
    const hint = "to change the type, apply a file that gives the key a value of the new type";
    const message = { action: `put ${displayKey(key)}`, problem };
    return new ProaError("INVALID_REQUEST", message, { reason: "wrong_type", hint });
  }
}

const expectations: Partial<Record<ValueType, string>> = {
  number: "a number, such as 16 or 0.5",
  boolean: "true or false",
  list: 'a JSON array, such as ["a","b"]',
  mapping: 'a JSON object, such as {"a":1}',
  bigint: "an integer",
};

function appliedFinder(index: TypeIndex): MisfitFinder {
  return (put) => {
    const type = index.typeOf(put);
    return type === null || fitsType(type, put.valueView()) ? null : type;
  };
}

/** The first put by hand for which `find` gives a type. Conditions are ignored, and both branches of a transaction count. */
function findMisfit(commands: Uint8Array, index: TypeIndex, find: MisfitFinder): Misfit | null {
  for (const command = new CommandCursor(commands); command.next();) {
    if (command.annotation?.isDeployment === true) continue;
    let misfit: Misfit | null = null;
    if (command.kind === "put") {
      const type = find(command);
      if (type !== null) return { key: command.keyView(), type };
    } else if (command.kind === "txn") {
      const txn = decodeTxn(command.body());
      misfit = misfitOfBranch(txn.then, index, find) ?? misfitOfBranch(txn.else, index, find);
    } else if (command.kind === "once") {
      misfit = findMisfit(readOnce(command.body()).commands, index, find);
      // The retry of an applied request must get its result.
      if (misfit !== null && !index.isNewRequest(decodeOnce(command.body()))) misfit = null;
    }
    if (misfit !== null) return misfit;
  }
  return null;
}

/** A deployment is not checked, and neither is a key whose type the branch sets. */
function misfitOfBranch(branch: Uint8Array, index: TypeIndex, find: MisfitFinder): Misfit | null {
  if (findMisfit(branch, index, find) === null) return null;
  const named = new Set<string>();
  for (const operation = new CommandCursor(branch); operation.next();) {
    if (operation.kind === "deployment") return null;
    if (operation.kind === "types")
      for (const { key } of decode(typeChanges, operation.body())) named.add(keyText(key));
  }
  return findMisfit(branch, index, (put) => (named.has(put.keyText()) ? null : find(put)));
}

/** Null if the commands change no type. The delete of a range sets none, but it clears types if there are any. */
function typesSetBy(commands: Uint8Array, hasTypes: boolean): Retyping["types"] | null {
  let types: Map<string, ValueType[]> | null = null;
  const visit = (command: CommandCursor): boolean => {
    if (command.kind === "txn") {
      const txn = decodeTxn(command.body());
      for (const branch of [txn.then, txn.else]) someCommand(branch, visit);
    } else if (command.kind === "deleteRange" && hasTypes) types ??= new Map();
    else if (command.kind === "types") {
      types ??= new Map();
      for (const { key, type } of decode(typeChanges, command.body()))
        if (type !== null) types.getOrInsert(keyText(key), []).push(type.type);
    }
    return false;
  };
  someCommand(commands, visit);
  return types;
}
