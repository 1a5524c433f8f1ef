/** What the audit log says of requests: what was changed or refused, for whom, and how it ended (docs/operating/users.md). */
import type { AuditFacts, AuditLog } from "../../auth/audit_log.ts";
import { jsonBytes } from "../../client/keys/key_text.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import type { ProaError } from "../../lib/errors.ts";
import type { NodeService } from "../../node/mod.ts";
import { CommandCursor, decodeAs, decodeLease, decodeOnce, decodeTxn, readResult } from "../../wire/mod.ts";
import { groupZero } from "../group.ts";
import type { ServiceOutcome, ServiceRequest } from "../request.ts";
import { type Caller, stranger } from "./caller.ts";

/** Keys that one line names; of more it says how many. */
const keysMax = 100;

/** Says that a client changed `what`, or why it did not. What a node forwards is said by the node that was asked. */
export function auditChange(
  audit: AuditLog | null,
  caller: Caller,
  { event, ...facts }: AuditFacts & { readonly event: string },
  problem: ProaError | null = null,
): void {
  if (audit === null || caller.isForwarded || isRefusal(problem)) return; // refusals are told where the request ends
  audit.record(event, { ...whoOf(caller), ...facts, ...outcomeOf(problem) });
}

/** Says that a request was refused, unless it was for another reason. */
export function auditRefusal(audit: AuditLog | null, caller: Caller, request: string, problem: ProaError | null): void {
  if (audit === null || problem === null || caller.isForwarded || !isRefusal(problem)) return;
  const facts = { request, reason: problem.message };
  if (caller.user === null) audit.countStranger(caller.from, facts);
  else audit.record("refused", { ...whoOf(caller), ...facts });
}

/** Records the denial or the write that a valid request ended with. */
export function auditRequest(audit: AuditLog, request: ServiceRequest, space: string, outcome: ServiceOutcome): void {
  const { caller = stranger, label, kind, body } = request;
  if (outcome.kind === "failed") auditRefusal(audit, caller, label ?? kind, outcome.error);
  if (kind === "write" && audit.writes)
    auditWrite(audit, caller, { space, commands: body }, outcome.kind === "done" ? { results: outcome.body } : outcome);
}

function auditWrite(
  audit: AuditLog,
  caller: Caller,
  { space, commands }: { readonly space: string; readonly commands: Uint8Array },
  outcome: { readonly results: Uint8Array } | { readonly error: ProaError },
): void {
  if (caller.isForwarded) return;
  const problem = "error" in outcome ? outcome.error : null;
  if (isRefusal(problem)) return;
  const done = operationsOf(commands);
  if (done.length === 0) return;
  const more = done.length - keysMax;
  const first = "results" in outcome ? readResult(new ByteReader(outcome.results)) : null;
  audit.record("write", {
    ...whoOf(caller),
    space,
    operations: done.slice(0, keysMax),
    ...(more > 0 && { more }),
    ...(first === null ? outcomeOf(problem) : { outcome: first.status, revision: first.revision }),
  });
}

/** Says each change of the leader that this node sees; returns what ends that. */
export function auditLeaders(audit: AuditLog, node: NodeService): () => void {
  let { leader, term } = node.view(groupZero);
  return node.onChange(() => {
    const now = node.view(groupZero);
    if (now.leader === null || (now.leader === leader && now.term === term)) return;
    ({ leader, term } = now);
    audit.record("leader", { leader, term });
  });
}

function whoOf({ user, from }: Caller): AuditFacts {
  return { user, from };
}

function isRefusal(problem: ProaError | null): boolean {
  return problem?.code === "UNAUTHORIZED" || problem?.code === "FORBIDDEN";
}

function outcomeOf(problem: ProaError | null): AuditFacts {
  if (problem === null) return { outcome: "ok" };
  return { outcome: problem.applied === "unknown" ? "unknown" : "failed", code: problem.code };
}

/** What each command does to which keys; never a value. */
function operationsOf(commands: Uint8Array): readonly AuditFacts[] {
  const found: AuditFacts[] = [];
  for (const cursor = new CommandCursor(commands); cursor.next();) found.push(...operationsAt(cursor));
  return found;
}

function operationsAt(cursor: CommandCursor): readonly AuditFacts[] {
  switch (cursor.kind) {
    case "put":
    case "delete":
      return [{ op: cursor.kind, ...jsonBytes("key", cursor.keyView()) }];
    case "deleteRange": {
      const { start, end } = cursor.rangeView();
      return [{ op: "delete", ...jsonBytes("start", start), ...(end !== null && jsonBytes("end", end)) }];
    }
    case "once":
      return operationsOf(decodeOnce(cursor.body()).commands);
    case "as":
      return operationsAt(decodeAs(cursor.body()).command);
    case "txn": {
      const { then, else: otherwise } = decodeTxn(cursor.body());
      return [{ op: "txn", then: operationsOf(then), else: operationsOf(otherwise) }];
    }
    case "lease": {
      const command = decodeLease(cursor.body());
      return [{ op: `lease ${command.kind}`, ...("id" in command && { id: command.id }) }];
    }
    default:
      return []; // reads, and changes that have lines of their own
  }
}
