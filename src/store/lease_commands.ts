/** Applies lease commands. None of them reads a clock: the leader logs each expiry. */
import { unreachable } from "../lib/assert.ts";
import {
  type CommandResult,
  type LeaseCommand,
  encodeGrantedLease,
  keyBytes,
  encodeMissingLease,
} from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import type { Lease } from "./leases.ts";
import type { WorkBudget, SlicedWork } from "./work.ts";

/** The fields of a result other than the revisions. */
export type LeaseOutcome = Pick<CommandResult, "status" | "changed" | "body">;

export function* applyLease(keys: KeySpace, command: LeaseCommand, budget: WorkBudget): SlicedWork<LeaseOutcome> {
  const { leases } = keys;
  switch (command.kind) {
    case "grant": {
      const granted = leases.grant({ ...command, bound: false });
      if (typeof granted === "string") return { status: granted, changed: 0 };
      return { status: "ok", changed: 0, body: encodeGrantedLease(granted) };
    }
    case "renew": {
      const renewed = leases.renew(command.id);
      return renewed === null
        ? leaseNotFoundOutcome(command.id)
        : { status: "ok", changed: 0, body: encodeGrantedLease(renewed) };
    }
    case "revoke": {
      const lease = leases.get(command.id);
      return lease === null ? leaseNotFoundOutcome(command.id) : yield* revoke(keys, lease, budget);
    }
    case "expire": {
      // A renewal earlier in the log was acknowledged, so it overrides the expiry, however late it was.
      const lease = leases.at(command);
      return lease === null ? leaseNotFoundOutcome(command.id) : yield* revoke(keys, lease, budget);
    }
    case "checkpoint":
      for (const checkpoint of command.leases) leases.checkpoint(checkpoint);
      return { status: "ok", changed: 0 };
    default:
      return unreachable(command);
  }
}

/** Deletes a lease and its keys, in byte order and in one revision. */
function* revoke(keys: KeySpace, { id, keys: attached }: Lease, budget: WorkBudget): SlicedWork<LeaseOutcome> {
  const revision = keys.revision + 1;
  let changed = 0;
  while (attached.size > 0) {
    const names = attached.first(budget.stepLimit);
    attached.deleteAll(names);
    keys.revision = revision;
    keys.deleteAll(
      names.map((name) => keys.find(keyBytes(name))),
      { revision, detachedLease: id },
    );
    changed += names.length;
    if (budget.spendAndCheck(names.length)) yield;
  }
  keys.leases.end(id);
  keys.leases.aliases.onEnded(id, keys.revision);
  return { status: "ok", changed };
}

function leaseNotFoundOutcome(id: number): LeaseOutcome {
  return { status: "leaseNotFound", changed: 0, body: encodeMissingLease(id) };
}
