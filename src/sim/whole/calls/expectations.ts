/** What the reference expects of reads and commands, before a protocol gives the result its form. */
import { type Change, keptKeys, oldestOf, revisionsOf, versionsOf, unreadable } from "../../model/reference_history.ts";
import { expiryAuthor } from "../../../wire/mod.ts";
import { around } from "../../model/reference_past.ts";
import { matches, oneOf } from "../../checks/matches.ts";
import { covers } from "../../model/reference_policy.ts";
import type { Lease, ReferenceStore } from "../../model/reference_store.ts";
import { driftMax } from "../../run/plan.ts";
import type { Command } from "../../workload/commands.ts";
import { type KeySpan, spanOf } from "../../workload/operations.ts";
import type { CommandResponse } from "../../workload/responses.ts";
import type { FoundKey } from "../../workload/versions.ts";
import { mayRun, anyUser } from "../checks/access.ts";
import type { Call } from "../checks/calls.ts";
import type { Draws } from "./draws.ts";

export type Expectation = Pick<Call, "expect" | "needs" | "isStale" | "hasStalePolicy" | "tolerates">;

/** `formOf` gets every result but those for a missing or existing lease. */
export function expectCommand(command: Command, formOf: (response: CommandResponse) => unknown): Expectation {
  return {
    needs: mayRun(command),
    expect(store) {
      const response = store.execute(command);
      if (response.status === "leaseNotFound") return { error: "LEASE_NOT_FOUND" };
      return response.status === "leaseExists" ? { error: "LEASE_EXISTS" } : formOf(response);
    },
  };
}

export function expectRead(
  { session }: Draws,
  keys: KeySpan | { readonly key: string },
  { consistency, revision, at }: ReturnType<Draws["moment"]>,
  formOf: (found: readonly FoundKey[], header: { readonly revision?: number }) => unknown,
): Expectation {
  const { times } = session.cluster.ledger.of(session.space);
  return {
    needs: (user) => user.may("read", keys),
    isStale: consistency === "stale",
    tolerates: at === undefined ? [] : ["TIME_UNKNOWN", "COMPACTED"],
    expect(store) {
      // The time is resolved by a read of its own, so the revision in the response may be a later one.
      if (at !== undefined) {
        const timed = times.revisionAt(at.getTime(), store.revision);
        // Before the history, a time selects the last change of a deployed prefix. Only keys with a lease can show that.
        const changes = around(store.pasts, spanOf(keys)).map(({ edits, deployments }) =>
          Math.max(1, ...[...edits, ...deployments.map((one) => one.revision)].filter((one) => one <= timed)),
        );
        const candidates = [timed, ...changes.filter((one) => one > 1 && one <= store.compactedRevision)];
        return oneOf(...candidates.map((one) => formOf(keptKeys(store, spanOf(keys), one), {})));
      }
      return (
        unreadable(store, revision, spanOf(keys)) ??
        formOf(keptKeys(store, spanOf(keys), revision), { revision: store.revision })
      );
    },
  };
}

/** What the library shows of the annotation of a change. */
export function messageOf({ annotation }: Pick<Change, "annotation">): { readonly message: string | undefined } {
  return { message: annotation === null || annotation.message === "" ? undefined : annotation.message };
}

/** What HTTP shows of the annotation of a change. */
export function annotationFieldsOf(change: Pick<Change, "annotation">): object {
  return { ...messageOf(change), deployment: change.annotation?.isDeployment === true ? true : undefined };
}

/** The first `limit` items, and the last of them if more follow. */
export function pageOf<T>(
  all: readonly T[],
  limit = Infinity,
): { readonly page: readonly T[]; readonly last: T | undefined } {
  return { page: all.slice(0, limit), last: all.length > limit ? all[limit - 1] : undefined };
}

export function expectHistory(
  key: string,
  options: {
    readonly consistency: string;
    readonly below: number | undefined;
    readonly limit: number | undefined;
    readonly times?: boolean;
  },
  formOf: (
    versions: ReturnType<typeof pageOf<Change>>,
    header: Pick<ReferenceStore, "revision" | "compactedRevision">,
  ) => unknown,
): Expectation {
  return {
    needs: (user) => user.may("read", { key }),
    isStale: options.consistency === "stale",
    expect: (store) =>
      formOf(pageOf(versionsOf(store, key, options.below), options.limit), {
        revision: store.revision,
        // Only the query with authors reports where the kept versions begin.
        compactedRevision: options.times === false ? store.compactedRevision : oldestOf(store, spanOf({ key })),
      }),
  };
}

/** The options of a listing of a range. */
export function drawRangeHistory(draw: Draws) {
  const authors = [expiryAuthor, "root", draw.session.identity.user ?? "root"];
  return {
    consistency: draw.consistency(),
    limit: draw.limit(),
    below: draw.chance(0.3) ? draw.revision() : undefined,
    after: draw.chance(0.2) ? draw.revision() : undefined,
    author: draw.chance(0.3) ? draw.of(authors) : undefined,
  };
}

/** A page of a range's history, whatever its protocol. */
interface ListedPage {
  readonly revision: number;
  readonly compactedRevision: number;
  readonly hasMore: boolean;
  readonly revisions: readonly { revision: number; author: string | null; events: readonly unknown[] }[];
}

/**
 * A page may end anywhere. It is read in several steps, and a compaction between them removes its oldest changes.
 * `formOf` gives the event of a change, and the annotation of its revision.
 */
export function expectRangeHistory(
  span: KeySpan,
  { consistency, limit = Infinity, below = Infinity, after = 0, author = "" }: ReturnType<typeof drawRangeHistory>,
  formOf: (change: Change) => { readonly event: unknown },
): Expectation {
  return {
    needs: (user) => user.may("read", span),
    isStale: consistency === "stale",
    expect(store) {
      const all = revisionsOf(store, { ...span, below, after, author }).flat();
      const [{ revision }, compactedRevision] = [store, oldestOf(store, span)];
      return (page: ListedPage) => {
        if (page.revision !== revision || page.revisions.length > limit) return false;
        const listed = page.revisions.flatMap((entry) => entry.events.map((event) => ({ ...entry, event })));
        const isWhole = !page.hasMore && page.compactedRevision === compactedRevision;
        const expected = all
          .slice(0, isWhole ? Infinity : listed.length)
          .map((change) => ({ revision: change.revision, author: change.author || null, ...formOf(change) }));
        return page.compactedRevision >= compactedRevision && matches(expected, listed);
      };
    },
  };
}

/** Accepts the remaining times that a leader may report, in multiples of `unitMs`. A fault can only extend a lease. */
export function remainingOf({ session, startedAt }: Draws, lease: Lease, unitMs = 1): (actual: number) => boolean {
  const { cluster } = session;
  const least = lease.ttlMs - (cluster.timeline.now - lease.startedAt) * (1 + driftMax);
  const most = cluster.isCalm(session.space)
    ? Math.max(0, lease.ttlMs - (startedAt - lease.startedAt)) + 100
    : Infinity;
  return (actual) => (actual + 1) * unitMs >= least && actual * unitMs <= Math.min(most, lease.ttlMs + 1);
}

/** Accepts the number of a lease's keys that the client may read under a policy of this run. */
export function keyCountOf(draw: Draws, keys: readonly string[]): (actual: number) => boolean {
  return (actual) => readableParts(draw, keys).some(({ length }) => length === actual);
}

/** For each policy of this run, those of `keys` that the client may read. */
function readableParts({ session }: Draws, keys: readonly string[]): readonly (readonly string[])[] {
  const { cluster, identity, space } = session;
  const name = identity.user ?? "";
  return cluster.ledger.policiesFrom(0).map((policy) => {
    if (policy.enabledAt === null || policy.isRoot(name)) return keys;
    return keys.filter((key) => covers(policy.permissionsOf(name, space), "read", spanOf({ key })));
  });
}

/** The read of a lease with a page of its keys. `formOf` gets no lease if it has ended. */
export function expectLease(
  draw: Draws,
  { id, limit, start }: { readonly id: number; readonly limit: number | undefined; readonly start: string },
  formOf: (lease: Lease | undefined, keys: ReturnType<typeof pageOf<string>>, store: ReferenceStore) => unknown,
): Expectation {
  const needsOneKey = (store: ReferenceStore): boolean => limit === 1 && start === "" && store.keysOn(id).length > 1;
  return {
    needs(user, store) {
      const isReadable = (key: string): boolean => user.may("read", { key });
      return needsOneKey(store) ? store.keysOn(id).some(isReadable) : store.keysOn(id).every(isReadable);
    },
    expect(store) {
      const lease = store.leases.get(id);
      const keys = store.keysOn(id).filter((key) => key >= start);
      if (!needsOneKey(store)) return formOf(lease, pageOf(keys, limit), store);
      const firstKeys = readableParts(draw, keys).flatMap((part) => part.slice(0, 1));
      const forms = firstKeys.map((key) => formOf(lease, { page: [key], last: key }, store));
      return (actual: unknown) => forms.some((form) => matches(form, actual));
    },
  };
}

/** A page of the list of leases. The last page has the cursor `end`. */
export function expectLeases(
  { limit, after = 0 }: { readonly limit: number | undefined; readonly after: number | undefined },
  formOf: (lease: Lease, store: ReferenceStore) => unknown,
  end: null | undefined,
): Expectation {
  return {
    needs: anyUser,
    expect(store) {
      const later = [...store.leases.values()].filter(({ granted }) => granted > after);
      const { page, last } = pageOf(later, limit);
      return { count: store.leases.size, leases: page.map((one) => formOf(one, store)), next: last?.granted ?? end };
    },
  };
}
