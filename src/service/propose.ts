/** The last step of a write on a node that hosts its space: the checks that need the leader's state, then the proposal. */
import type { Rules } from "../auth/rules.ts";
import { ByteWriter } from "../lib/bytes/byte_writer.ts";
import { invalidRequest, ProaError } from "../lib/errors.ts";
import { mark } from "../lib/simulation.ts";
import { type Clock, mayScan, type NodeService, type WriteOutcome, type WriteCheck } from "../store/groups/mod.ts";
import {
  areSingleKeyCommands,
  authorOfUser,
  checkEntrySize,
  type CommandCursor,
  commandTable,
  decodeLease,
  decodeRules,
  noAuthor,
  payloadHeaderBytesMax,
  scanCostMax,
  someCommand,
  unsupportedPayloadReason,
  type Right,
  type RulesChange,
  writePayloadHeader,
} from "../wire/mod.ts";
import type { Access } from "./access/access.ts";
import { isCertificateRevocation } from "./access/certificate_records.ts";
import { policyLeaseMs } from "./access/freshness.ts";
import { type GuardedWrite, LeaseGuard } from "./access/lease_guard.ts";
import { capacityError } from "./alarms.ts";
import { groupZero, type ServedGroup } from "./group.ts";
import { mayExceed, quotaError } from "./quota.ts";
import type { ServiceRequest } from "./request.ts";
import { TypeGuard } from "./type_guard.ts";
import { ValueWaits } from "./value_waits.ts";

export interface ProposerOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly access: Access;
}

/** The lease on the policy, and a margin for clocks that run at different rates. Milliseconds. */
const revocationDelayMs = 1.1 * policyLeaseMs;

export class Proposer {
  private readonly leases: LeaseGuard;
  private readonly types: TypeGuard;
  readonly valueWaits: ValueWaits;

  /** `retry` attempts the requests again that were told to wait. */
  constructor(
    private readonly options: ProposerOptions,
    retry: () => void,
  ) {
    this.valueWaits = new ValueWaits(options, retry);
    this.leases = new LeaseGuard(options.node, options.access);
    this.types = new TypeGuard(options.node, options.access);
  }

  /**
   * Returns the error that prevents the proposal, or `later` if the request must wait for earlier writes or the disk. Otherwise
   * returns null, and the node calls `done`.
   */
  propose(request: ServiceRequest, done: (outcome: WriteOutcome) => void): ProaError | "later" | null {
    const { group, body, count, inFrame, isFromLeader } = request;
    const { node, access } = this.options;
    const alarm = node.health.blocking(group, body);
    if (alarm !== null) return capacityError(alarm, { hasKeptValues: node.view(group).keptBytes > 0 });
    const wait = this.valueWaits.check(request);
    if (wait !== null) return wait;
    const { rules } = access;
    let guarded: GuardedWrite | "later" | null = null;
    try {
      // The validator has run the followers' check on the commands of clients, but not on those of the leader.
      if (isFromLeader === true) checkAsFollower(body);
      if (rules.enabled) guarded = this.leases.check(request);
      if (guarded === "later") {
        mark("router: write waits for the keys of a lease");
        return guarded;
      }
      const commands = guarded?.commands ?? body;
      checkEntrySize(commands.length);
      if (commands !== body) checkAsFollower(commands);
    } catch (error) {
      if (error instanceof ProaError) return error;
      throw error;
    }
    const commands = guarded?.commands ?? body;
    const { changesKeys, changesPolicy, isAdministrative } = effectsOf(body);
    const revokes = group === groupZero && changesPolicy && mayRevoke(body, rules);
    const revokesCertificate = revokes && someCommand(body, endsCertificates);
    // The renewals of many users would otherwise fill the log with authors.
    const author = changesKeys ? authorOf(request, rules) : undefined;
    // Only the leader delays a revocation and redacts the denial of a lease, and it relies on having applied every
    // administrative change that was acknowledged. With authentication on, only a node can claim to be a forwarder.
    const needsLeader =
      isAdministrative || commands !== body || (rules.enabled && request.caller?.isForwarded !== true);
    const forwarder = needsLeader ? undefined : request.forwarder;
    const end = guarded?.begin();
    const typed = this.types.begin(request);
    const check = bothChecks(typed?.check ?? null, writeCheck({ node, group }, request));
    const onOutcome = (outcome: WriteOutcome): void => {
      end?.();
      if (revokesCertificate || (revokes && access.rules.enabled)) this.acknowledgeRevocation(outcome, done);
      else done(outcome);
    };
    node.write(
      group,
      { commands, count, owned: inFrame === true && commands === body, stamp: rules.stamp, check, author, forwarder },
      typed === null ? onOutcome : (outcome) => typed.end(outcome, onOutcome),
    );
    return null;
  }

  /** A revocation is acknowledged only when no node can still serve another space under the policy before it. */
  private acknowledgeRevocation(outcome: WriteOutcome, done: (outcome: WriteOutcome) => void): void {
    const { node, clock } = this.options;
    if (outcome.kind !== "applied" || node.spaces.list.length === 0) return done(outcome);
    const copy = { ...outcome, results: new Uint8Array(outcome.results) };
    clock.at(clock.now() + revocationDelayMs, () => done(copy));
  }
}

/** What `commands` may change. Every write passes here, so the commands are read only once. */
function effectsOf(commands: Uint8Array): Record<"changesKeys" | "changesPolicy" | "isAdministrative", boolean> {
  const effects = { changesKeys: areSingleKeyCommands(commands), changesPolicy: false, isAdministrative: false };
  if (effects.changesKeys) return effects;
  someCommand(commands, (command) => {
    effects.changesKeys ||= mayChangeKeys(command);
    effects.changesPolicy ||= command.kind === "rules";
    effects.isAdministrative ||= command.kind !== "lease" && commandTable[command.kind].sender !== "keyUser";
    return effects.changesKeys && effects.changesPolicy;
  });
  return effects;
}

function authorOf({ caller }: ServiceRequest, rules: Rules): string {
  const user = rules.enabled ? (caller?.verifiedUser ?? null) : null;
  return user === null ? noAuthor : authorOfUser(user);
}

function mayChangeKeys(command: CommandCursor): boolean {
  if (command.kind === "lease") return decodeLease(command.body()).kind === "revoke";
  return (
    command.kind === "put" || command.kind === "delete" || command.kind === "deleteRange" || command.kind === "txn"
  );
}

function mayRevoke(commands: Uint8Array, before: Rules): boolean {
  return someCommand(
    commands,
    (command) =>
      isCertificateRevocation(command) ||
      (command.kind === "rules" && decodeRules(command.body()).some((change) => !onlyGrants(change, before))),
  );
}

function endsCertificates(command: CommandCursor): boolean {
  if (command.kind !== "rules") return false;
  return isCertificateRevocation(command) || decodeRules(command.body()).some(({ kind }) => kind === "deleteUser");
}

function onlyGrants(change: RulesChange, before: Rules): boolean {
  if (change.kind !== "allow") return ["addUser", "addRole", "giveRole"].includes(change.kind);
  // A grant replaces the role's permission on the same keys.
  const { access, start } = change.right;
  const isReplaced = (right: Right): boolean => right.access !== access && Buffer.compare(right.start, start) === 0;
  return access === "readwrite" || before.roles.get(change.name)?.some(isReplaced) !== true;
}

function checkAsFollower(commands: Uint8Array): void {
  const payload = new ByteWriter(commands.length + payloadHeaderBytesMax);
  writePayloadHeader(payload, 0);
  payload.bytes(commands);
  const payloadError = unsupportedPayloadReason(payload.peek());
  if (payloadError !== null) throw invalidRequest("write", `a replica could not apply the request: ${payloadError}`);
}

function bothChecks(first: WriteCheck | null, second: WriteCheck | null): WriteCheck | null {
  if (first === null || second === null) return first ?? second;
  return function* (commands, backlogBytes) {
    return (yield* first(commands, backlogBytes)) ?? (yield* second(commands, backlogBytes));
  };
}

/**
 * The check that a request must pass before it is proposed. Most requests need none. A follower may have acknowledged
 * writes that are still in the leader's backlog, so a verdict that they could change waits for them.
 */
function writeCheck({ node, group }: ServedGroup, { body, count }: ServiceRequest): WriteCheck | null {
  const quotaBytes = group === groupZero ? 0 : (node.spaces.byId(group)?.quotaBytes ?? 0);
  const scans = mayScan(body, count);
  if (quotaBytes === 0 && !scans) return null;
  const mayExceedQuota = (length: number): boolean => quotaBytes > 0 && mayExceed(quotaBytes, node.view(group), length);
  const announcedIndex = node.announcedIndex(group);
  const isBehind = (): boolean => node.view(group).appliedIndex < announcedIndex;
  if (!scans && !mayExceedQuota(body.length) && !isBehind()) return null;
  return function* (commands, backlogBytes) {
    const mayWait = backlogBytes > 0;
    if (scans && (yield* node.scanCost(group, commands, backlogBytes)) > scanCostMax) {
      const dependsOnBacklog = mayWait && (isBehind() || (yield* node.scanCost(group, commands, 0)) <= scanCostMax);
      return dependsOnBacklog ? "later" : scanCostError();
    }
    if (mayWait && isBehind() && mayExceedQuota(backlogBytes + commands.length)) return "later";
    return mayExceedQuota(commands.length) ? yield* quotaError({ node, group }, commands) : null;
  };
}

function scanCostError(): ProaError {
  const reason = `its ranges and comparisons may visit more than ${scanCostMax} keys, which is the limit`;
  return new ProaError("TOO_LARGE", `Cannot run the transaction: ${reason}`, {
    hint: "give the ranges a limit, or read them outside the transaction at its revision",
  });
}
