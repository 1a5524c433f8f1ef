/** The audit events for changes of users and spaces. They never contain a password or its digest. */
import type { AuditFields } from "../../auth/audit_log.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import {
  type CommandCursor,
  decodeRecordChanges,
  decodeRules,
  decodeSettings,
  decodeSpaceChange,
  type RulesChange,
  type SpaceChange,
} from "../../wire/mod.ts";
import { rightJson } from "./rules_json.ts";

/** One line of the audit log, without the caller and the outcome. */
export type AuditEvent = AuditFields & { readonly event: string };

export function usersEvent(changes: readonly RulesChange[]): AuditEvent {
  return { event: "users", changes: changes.map(fieldsOf) };
}

export function spacesEvent(space: string, change: SpaceChange): AuditEvent {
  const { voters, quotaBytes } = change.kind === "create" || change.kind === "change" ? change : {};
  return {
    event: "spaces",
    change: change.kind,
    space,
    ...(voters !== undefined && { voters }),
    ...(quotaBytes !== undefined && { quota_bytes: quotaBytes }),
  };
}

function fieldsOf(change: RulesChange): AuditFields {
  const { kind } = change;
  if ("right" in change) return { change: kind, role: change.name, ...rightJson(change.right) };
  if ("role" in change) return { change: kind, user: change.name, role: change.role };
  if (kind === "addRole" || kind === "deleteRole") return { change: kind, role: change.name };
  return { change: kind, ...("name" in change && { user: change.name }) };
}

/** The event for an administrative command that a client encoded itself; null for any other command. */
export function eventOfCommand(command: CommandCursor, node: NodeService): AuditEvent | null {
  if (command.kind === "rules") return usersEvent(decodeRules(command.body()));
  if (command.kind === "set") return { event: "settings", settings: decodeSettings(command.body()) };
  if (command.kind === "records")
    return { event: "records", names: decodeRecordChanges(command.body()).map(({ name }) => name) };
  if (command.kind === "seal") return { event: "spaces", change: "remove" };
  if (command.kind !== "space") return null;
  const change = decodeSpaceChange(command.body());
  return spacesEvent("id" in change ? (node.spaces.byId(change.id)?.name ?? `#${change.id}`) : change.name, change);
}
