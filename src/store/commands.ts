/**
 * The semantics of each command. A command that changes at least one key increments the revision by exactly one, and
 * all keys that it changes share that revision. Any other command leaves the revision unchanged.
 */
import { Rights } from "../auth/rights.ts";
import { Rules } from "../auth/rules.ts";
import { assert, unreachable } from "../lib/assert.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import type { Index } from "../raft/mod.ts";
import {
  CommandCursor,
  type CommandResult,
  decodeAs,
  decodeCompact,
  decodeLease,
  decodeLevel,
  decodeOnce,
  decodeRecordChanges,
  decodeSettings,
  decodeSpaceChange,
  decodeWithin,
  defaultSpace,
  grantedBody,
  keyBytes,
  levelOf,
  missingBody,
  type Once,
  rangeAnswerBytesMax,
  retainsChanges,
  rulesChangesIn,
  rulesProblemBody,
  spaceIdBody,
  spaceProblemBody,
  writeReceipt,
  writeResult,
} from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { applyLease, type LeaseOutcome } from "./lease_commands.ts";
import { noRow, type Row } from "./memory/mod.ts";
import { deleteRange } from "./range_delete.ts";
import { Spaces } from "./spaces.ts";
import type { StoreState } from "./store_state.ts";
import { applyTxn } from "./txn.ts";
import { commandCost, costOfCoding, costOfCopying, type Pace, paced, type Work } from "./work.ts";

/** A mutable result, reused for each command. */
export type ResultDraft = { -readonly [Name in keyof CommandResult]: CommandResult[Name] };

/** Limit on the query results of one transaction, the same as for a range page. Bytes. */
const txnAnswerBytesMax = rangeAnswerBytesMax;

/** The least cost of a command that is not a single-key command. */
const compoundCommandCost = 4 * commandCost;

/** The context in which a command is applied. */
export interface Circumstances {
  /** The index of the command's entry. */
  readonly index: Index;
  /** Limit on the query results of a transaction; it affects nothing else. Bytes. */
  readonly answerBytesMax: number;
  readonly pace: Pace;
  /** Permissions that could not be checked before apply time. Absent if there is nothing to check. */
  readonly rights?: Rights;
}

/**
 * Applies the command at the cursor `command` and sets every field of `result`. A single-key command is applied
 * immediately. For any other command this returns the work, and the cursor must not move until the work is done.
 */
export function applyCommand(
  state: StoreState,
  command: CommandCursor,
  result: ResultDraft,
  at: Circumstances,
): Work | null {
  if (command.kind !== "put" && command.kind !== "delete") return workOn(state, command, result, at);
  applyToKey(state.keys, command, result);
  at.pace.spend(commandCost + costOfCopying(command.keyLength + command.restLength));
  return null;
}

/** Applies a put or delete of one key. */
export function applyToKey(keys: KeySpace, command: CommandCursor, result: ResultDraft): void {
  result.body = undefined;
  putOrDelete(keys, command, result);
  keys.leases.endEmptied(Infinity); // the key's previous lease may now be empty
  result.revision = keys.revision;
}

function* workOn(state: StoreState, command: CommandCursor, result: ResultDraft, at: Circumstances): Work {
  result.body = undefined;
  const { keys } = state;
  const { pace } = at;
  pace.spend(compoundCommandCost + costOfCoding(command.restLength));
  switch (command.kind) {
    case "put":
    case "delete":
      assert(false, "command about one key applied in slices");
    case "deleteRange": {
      const revision = keys.revision + 1;
      finish(result, yield* deleteRange(keys, command.rangeView(), () => (keys.revision = revision), pace));
      break;
    }
    case "compact": {
      const retain = retainsChanges(command.body());
      if (retain) raiseToEtcdLevel(state);
      yield* keys.compact(decodeCompact(command.body()), pace, { retain });
      finish(result, 0);
      break;
    }
    case "set":
      state.settings = { ...state.settings, ...decodeSettings(command.body()) };
      finish(result, 0);
      break;
    case "level":
      state.level = Math.max(state.level, decodeLevel(command.body()));
      finish(result, 0);
      break;
    case "rules": {
      const after = yield* paced(state.rules.afterInSteps(rulesChangesIn(command.body())), pace);
      finish(result, 0);
      if (after instanceof Rules) state.rules = after;
      else {
        result.status = "rulesRefused";
        result.body = rulesProblemBody(after);
      }
      break;
    }
    case "records":
      pace.spend(state.records.size);
      changeRecords(state, command.body(), result);
      break;
    case "space":
      changeSpaces(state, command.body(), result);
      break;
    case "as": {
      const { user: name, command: inner } = decodeAs(command.body());
      const { rules } = state;
      const user = rules.users.get(name);
      const rights = user === undefined ? Rights.none : rules.rightsOf(user, defaultSpace);
      pace.spend(user?.roles.length ?? 0);
      const work = applyCommand(state, inner, result, rules.enabled ? { ...at, rights } : at);
      if (work !== null) yield* work;
      break;
    }
    case "within": {
      const { rights, command: inner } = decodeWithin(command.body());
      const work = applyCommand(state, inner, result, { ...at, rights: new Rights(rights) });
      if (work !== null) yield* work;
      break;
    }
    case "txn": {
      const answerBytesMax = Math.min(at.answerBytesMax, txnAnswerBytesMax);
      const outcome = yield* applyTxn(keys, command.body(), { answerBytesMax, pace });
      finish(result, outcome.changed);
      result.status = outcome.status;
      result.body = outcome.body;
      break;
    }
    case "lease": {
      const request = decodeLease(command.body());
      if (request.kind === "grant" && request.etcd !== undefined) raiseToEtcdLevel(state);
      const forbidden =
        request.kind === "revoke" || request.kind === "renew" ? yield* forbiddenKey(state, request, at) : null;
      const outcome: LeaseOutcome =
        forbidden === null
          ? yield* applyLease(keys, request, pace)
          : { status: "forbidden", changed: 0, body: keyBytes(forbidden) };
      finish(result, outcome.changed);
      result.status = outcome.status;
      result.body = outcome.body;
      break;
    }
    case "once":
      yield* applyOnce(state, command.body(), result, at);
      limitResponse(result, Math.max(at.answerBytesMax, writeResultsRatioMax * command.body().length));
      break;
    case "query":
      assert(false, "query outside of a transaction");
    default:
      unreachable(command.kind);
  }
  for (let { room } = pace; keys.leases.endEmptied(room); { room } = pace) if (pace.isOver(4 * room)) yield;
  result.revision = keys.revision;
}

/** A failed condition and an exceeded size limit both give `preconditionFailed`; the writer can tell which applies. */
function changeRecords(state: StoreState, body: Uint8Array, result: ResultDraft): void {
  const after = state.records.after(decodeRecordChanges(body));
  finish(result, 0);
  if (typeof after === "string") result.status = "preconditionFailed";
  else state.records = after;
}

/** Levels are agreed in the `default` space. Another space needs the level too, because it selects the image format. */
function raiseToEtcdLevel(state: StoreState): void {
  state.level = Math.max(state.level, levelOf.etcd);
}

function changeSpaces(state: StoreState, body: Uint8Array, result: ResultDraft): void {
  const change = decodeSpaceChange(body);
  const after = state.spaces.after(change);
  finish(result, 0);
  if (after instanceof Spaces) {
    if (change.kind === "create") result.body = spaceIdBody(state.spaces.nextId);
    state.spaces = after;
  } else {
    result.status = "spaceRefused";
    result.body = spaceProblemBody(after);
  }
}

/**
 * The key that denies the user this operation on a lease, or null if it is allowed. Renewing requires write permission
 * on at least one attached key; revoking requires it on all of them.
 */
function* forbiddenKey(
  { keys }: StoreState,
  { kind, id }: { readonly kind: "renew" | "revoke"; readonly id: number },
  { rights, pace }: Circumstances,
): Work<string | null> {
  const attached = keys.leases.get(id)?.keys;
  if (rights === undefined || attached === undefined || rights.mayWriteAll) return null;
  const mayWrite = (key: string): boolean => rights.mayWriteKey(keyBytes(key));
  let first: string | null = null;
  for (let start = ""; ;) {
    const page: string[] = [];
    const { room } = pace;
    attached.visit(start, (key) => page.push(key) <= room);
    pace.spend(page.length);
    if (kind === "renew" && page.some(mayWrite)) return null;
    first ??= page.find((key) => !mayWrite(key)) ?? null;
    if (page.length <= room || (kind === "revoke" && first !== null)) return first;
    start = page.at(-1) ?? "";
    if (pace.isSpent) yield;
  }
}

/** Applies the commands unless this request id was already applied, in which case it returns the stored response. */
function* applyOnce(state: StoreState, body: Uint8Array, result: ResultDraft, at: Circumstances): Work {
  const request = decodeOnce(body);
  const once = state.sessions.idOf(request);
  finish(result, 0);
  if (once.born >= at.index) {
    result.status = "requestUnborn";
    return;
  }
  const remembered = state.sessions.find(once);
  switch (remembered.kind) {
    case "answered":
      result.body = remembered.answer;
      at.pace.spend(costOfCopying(remembered.answer.length));
      return;
    case "expired":
      result.status = "requestExpired";
      return;
    case "new": {
      const { settings, sessions } = state;
      const { pace } = at;
      result.body = yield* runAll(state, request, at);
      sessions.save(once, result.body);
      const limits = { answersMax: settings.request_answers, bytesMax: settings.request_bytes };
      for (let { room } = pace; sessions.forgetBeyond(limits, room); { room } = pace) if (pace.isOver(room)) yield;
      return;
    }
    default:
      unreachable(remembered);
  }
}

/** The results of commands that read nothing are never larger than this multiple of the commands. */
const writeResultsRatioMax = 8;

/** Withholds a stored response that does not fit into the results of the entry. A retry still finds the response. */
function limitResponse(result: ResultDraft, bytesMax: number): void {
  if (result.body === undefined || result.body.length <= bytesMax) return;
  result.status = "requestExpired";
  result.body = undefined;
}

/** Returns the results of `commands`. They are stored, so they must be identical on every node. */
function* runAll(state: StoreState, { commands, origin }: Once, at: Circumstances): Work<Uint8Array> {
  const results = new ByteWriter();
  const result: ResultDraft = { status: "ok", revision: 0, modRevision: 0, changed: 0, body: undefined };
  for (const command = new CommandCursor(commands); command.next();) {
    if (at.pace.isSpent) yield;
    const work = applyCommand(state, command, result, {
      ...at,
      answerBytesMax: txnAnswerBytesMax - results.length,
    });
    if (work !== null) yield* work;
    writeResult(results, result);
  }
  if (origin !== undefined) writeReceipt(results, origin);
  return results.take();
}

/** Sets the result of a command that is not a single-key command. */
function finish(result: ResultDraft, changed: number): void {
  result.status = "ok";
  result.modRevision = 0;
  result.changed = changed;
}

function putOrDelete(keys: KeySpace, command: CommandCursor, result: ResultDraft): void {
  const previous = keys.find(command.commands, command.keyStart, command.keyEnd);
  const modRevision = keys.versions.rows.modRevision(previous); // 0 if the key does not exist
  if (command.ifRevision !== null && command.ifRevision !== modRevision) {
    result.status = "preconditionFailed";
    result.modRevision = modRevision;
    result.changed = 0;
    return;
  }
  result.status = "ok";
  result.modRevision = 0;
  result.changed = 1;
  if (command.kind === "put") put(keys, previous, command, result);
  else if (previous !== noRow) keys.delete(previous, ++keys.revision);
  else result.changed = 0;
}

/** Overwrites `previous` or creates the key. Fails if the lease is missing or a new lease cannot be granted. */
function put(keys: KeySpace, previous: Row, command: CommandCursor, result: ResultDraft): void {
  let { lease } = command;
  if (lease > 0 && keys.leases.get(lease) === null) {
    result.status = "leaseNotFound";
    result.changed = 0;
    result.body = missingBody(lease);
    return;
  }
  if (command.ttlMs > 0) {
    const granted = keys.leases.grant({ id: 0, ttlMs: command.ttlMs, bound: true });
    if (typeof granted === "string") {
      result.status = granted;
      result.changed = 0;
      return;
    }
    lease = granted.id;
    result.body = grantedBody(granted);
  }
  const revision = ++keys.revision;
  const state = { value: command.valueIn(keys.scratch), revision, lease };
  if (previous === noRow) keys.create(command.keyView(), state);
  else keys.overwrite(previous, state);
  result.modRevision = revision;
}
