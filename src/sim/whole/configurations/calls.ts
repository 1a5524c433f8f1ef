/** The calls that deploy, edit and read a typed configuration, and what the reference expects of them (U32 to U34). */
import { isDeepStrictEqual } from "node:util";
import type { ApplyResult } from "../../../client/apply/from_object.ts";
import type { Schema } from "../../../client/views/codec.ts";
import { featureLevels, keyBytes } from "../../../wire/mod.ts";
import { matches, oneOf } from "../../checks/matches.ts";
import { unreadable } from "../../model/reference_history.ts";
import { deploymentsOf, numbered, overlapping, ownsAt } from "../../model/reference_past.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { isIn, noLease, spanOfPrefix } from "../../workload/operations.ts";
import type { Deployment } from "../../workload/queries.ts";
import { rootOnly } from "../checks/access.ts";
import type { Call } from "../checks/calls.ts";
import type { CallDraw, Draws } from "../calls/draws.ts";
import { plainRoute } from "../calls/admin_calls.ts";
import { mayOvertakeCreation } from "../calls/apply_calls.ts";
import { etcdCall, etcdFailure, etcdRangeOf } from "../calls/etcd.ts";
import { plainEtcdCalls } from "../calls/etcd_keys.ts";
import { routeCall } from "../calls/http.ts";
import { callOf } from "../calls/library_calls.ts";
import {
  canonical,
  type Document,
  documentAt,
  documentKeys,
  drawDocument,
  drawText,
  drawVariant,
  innerPrefix,
  isRefused,
  outerPrefix,
  prefixes,
  probedKeys,
  textsAt,
  textsOf,
} from "./documents.ts";

/** Accepts every document, and declares no types. */
export const documentSchema: Schema<unknown, string> = {
  "~standard": { validate: (document) => ({ value: canonical(document) }) },
};

/** A concurrent writer can outlast all attempts of an apply, and a compaction can overtake its plan. */
const raceErrors = ["PRECONDITION_FAILED", "COMPACTED"] as const;
const unexplained = { error: "the state does not fit the call" };

export function applyCall(
  draw: Draws,
  prefix = draw.of(prefixes),
  onApplied: (result: ApplyResult) => void = () => undefined,
): Call {
  const current = documentAt(draw.store, prefix);
  const isWhole = draw.store.keys.has("cfg/db/port");
  const drawn = isWhole && draw.chance(0.4) ? drawVariant(draw, current, prefix) : drawDocument(draw, prefix);
  // A document with the folder of an inner prefix is refused. `workers` keeps the others from being empty.
  const document =
    hasInner(draw.store, prefix) && draw.chance(0.9) ? { ...outside(drawn), workers: drawn["workers"] ?? 4 } : drawn;
  const message = newMessage(draw);
  const mustRecord = draw.session.cluster.groups.of(0).level >= featureLevels.configurations;
  const hasTexts = (store: ReferenceStore): boolean =>
    isDeepStrictEqual(ownTextsAt(store, prefix), textsOf(document, prefix));
  const hasDocument = (store: ReferenceStore): boolean =>
    canonical(ownDocumentAt(store, prefix)) === canonical(document);
  const isApplied = (store: ReferenceStore): boolean =>
    hasTexts(store) && (hasDocument(store) || (!mustRecord && store.typesAt(spanOfPrefix(prefix)).size === 0));
  return callOf(draw, "apply of a document", {
    input: { prefix, document: canonical(document), message },
    async send(client, { signal }) {
      const result = await client.apply(prefix, document, { signal, message, failOnHotfix: false, allowShrink: true });
      onApplied(result);
      return result;
    },
    needs: rootOnly,
    tolerates: raceErrors,
    expect(store, next) {
      if (!isRevisionOf(store, next, { prefix, message }))
        return isApplied(store) ? { revision: store.revision } : unexplained;
      const own = deploymentAt(next, prefix);
      const isNumbered = own?.isRollback === false || !mustRecord;
      if (!isApplied(next) || !isNumbered || changesInner(store, next, prefix)) return unexplained;
      Object.assign(store, next);
      // The number is read after the write.
      return { revision: next.revision, deployment: oneOf(own?.number, undefined) };
    },
  });
}

/** Whether the inner prefix lies inside `prefix`, and owns its keys at `revision`. */
function hasInner({ pasts }: ReferenceStore, prefix: string, revision?: number): boolean {
  return prefix === outerPrefix && pasts.some((one) => one.prefix === innerPrefix && ownsAt(one, revision));
}

function changesInner(store: ReferenceStore, next: ReferenceStore, prefix: string): boolean {
  return hasInner(store, prefix) && next.changesAfter(store.revision).some(({ key }) => key.startsWith(innerPrefix));
}

function outside({ db: _, ...members }: Document): Document {
  return members;
}

function ownDocumentAt(store: ReferenceStore, prefix: string): Document {
  return hasInner(store, prefix) ? outside(documentAt(store, prefix)) : documentAt(store, prefix);
}

function ownTextsAt(store: ReferenceStore, prefix: string): Document {
  const texts = Object.entries(textsAt(store, prefix));
  return Object.fromEntries(texts.filter(([key]) => !hasInner(store, prefix) || !key.startsWith(innerPrefix)));
}

/** Unless the prefix has changed since the apply, its undo restores the earlier document. U28 covers the other cases. */
export function undoCall(draw: Draws, prefix: string, applied: ApplyResult): Call {
  const message = newMessage(draw);
  const { revision } = applied;
  return callOf(draw, "undo of a document", {
    input: { prefix, revision, message },
    send: (_client, { signal }) => applied.undo({ signal, message }),
    needs: rootOnly,
    tolerates: raceErrors,
    expect(store, next) {
      const isUndisturbed = [...store.changesAfter(revision), ...store.typeChanges].every(
        (one) => one.revision <= revision || !one.key.startsWith(prefix),
      );
      if (!isRevisionOf(store, next, { prefix, message })) return isUndisturbed ? unexplained : {};
      if (isUndisturbed && canonical(documentAt(next, prefix)) !== canonical(documentAt(next, prefix, revision - 1)))
        return unexplained;
      Object.assign(store, next);
      return { skipped: [] };
    },
  });
}

/** Restores the deployment with this number, or else the one before the deployment in effect. */
export function rollbackCall(
  draw: Draws,
  prefix: string,
  number: number | undefined,
  { dryRun = false, failOnHotfix = false } = {},
): Call {
  const message = newMessage(draw);
  const span = spanOfPrefix(prefix);
  const isRestored = (store: ReferenceStore, { revision }: Deployment): boolean =>
    isDeepStrictEqual(textsAt(store, prefix), textsAt(store, prefix, revision)) &&
    canonical(documentAt(store, prefix)) === canonical(documentAt(store, prefix, revision));
  // Without a key outside the inner prefix, no write can record the rollback or its nulls.
  const sparesInner = (before: ReferenceStore, after: ReferenceStore, target: Deployment): boolean =>
    draw.states.some((state) => hasInner(state, prefix) || hasInner(state, prefix, target.revision)) &&
    !changesInner(before, after, prefix) &&
    (Object.keys(textsAt(after, prefix)).every((key) => key.startsWith(innerPrefix)) ||
      canonical(outside(documentAt(after, prefix))) === canonical(outside(documentAt(after, prefix, target.revision))));
  const targetIn = (store: ReferenceStore): Deployment | undefined => {
    const deployments = deploymentsOf(store, prefix);
    const inEffect = deployments.findIndex((one) => !one.isRollback && one.number === deployments[0]?.number);
    const wanted = number ?? deployments[inEffect + 1]?.number;
    return numbered({ deployments }).find((one) => one.number === wanted);
  };
  return callOf(draw, "rollback", {
    input: { prefix, number, message, dryRun, failOnHotfix },
    send: (client, limits) => client.rollback(prefix, { ...limits, deployment: number, message, dryRun, failOnHotfix }),
    needs: (user) => user.may("write", span),
    tolerates: raceErrors,
    expect(store, next) {
      const isOwn = isRevisionOf(store, next, { prefix, message });
      // The call chooses its target before it makes its plan.
      const targets = draw.states.map(targetIn);
      const after = isOwn ? next : store;
      const isUndisturbed = deploymentsOf(store, prefix) === deploymentsOf(draw.store, prefix);
      const isReached = (target: Deployment): boolean =>
        (isRestored(after, target) && (deploymentsOf(after, prefix)[0]?.number ?? target.number) === target.number) ||
        sparesInner(store, after, target);
      const reached = targets
        .filter((target) => target !== undefined)
        .filter((target) => dryRun || isReached(target))
        .filter((target) => {
          const maySpare = prefix === outerPrefix && store.pasts.some((one) => one.prefix === innerPrefix);
          const keys = documentKeys.filter((key) => !maySpare || !key.startsWith(innerPrefix));
          return !failOnHotfix || !isUndisturbed || !losesHotfix(store, prefix, target, keys);
        });
      if (isOwn && reached.length > 0) Object.assign(store, next);
      const results = reached.map((target) => ({ revision: store.revision, deployment: target.number }));
      return oneOf(...results, ...(!isOwn && targets.includes(undefined) ? [{ error: "NOT_FOUND" }] : []));
    },
  });
}

/** Whether a return to `target` changes the text of a key that differs from the deployment in effect. */
function losesHotfix(store: ReferenceStore, prefix: string, target: Deployment, keys: readonly string[]): boolean {
  const deployments = deploymentsOf(store, prefix);
  const inEffect = numbered({ deployments }).find(({ number }) => number === deployments[0]?.number);
  if (inEffect === undefined) return false;
  const [now, deployed, wanted] = [store, inEffect, target].map(({ revision }) => textsAt(store, prefix, revision));
  return keys.some((key) => now?.[key] !== deployed?.[key] && now?.[key] !== wanted?.[key]);
}

export function listCall(draw: Draws, prefix = draw.of(prefixes)): Call {
  const { times } = draw.session.cluster.ledger.of(draw.session.space);
  return callOf(draw, "deployments", {
    input: { prefix },
    send: async (client, limits) => (await client.deployments(prefix, limits)).filter((one) => one.prefix === prefix),
    needs: rootOnly,
    expect(store) {
      const deployments = deploymentsOf(store, prefix);
      return numbered({ deployments }).map(({ number, revision, author, message }) => ({
        ...{ number, revision, author: author || null, message: message || undefined },
        status: number === deployments[0]?.number ? "current" : oneOf("rolled_back", "superseded"),
        timeMs: (timeMs: number | null) => !times.isChecked || (timeMs && timeMs / 1000) === times.secondOf(revision),
      }));
    },
  });
}

/** Deletes `prefix`, or for null only `key`. */
export function deleteCall(draw: Draws, key: string, prefix: string | null): Call {
  const command =
    prefix === null
      ? ({ kind: "delete", key, ifRevision: null } as const)
      : ({ kind: "deleteRange", ...spanOfPrefix(prefix) } as const);
  return callOf(draw, "delete by hand", {
    input: command,
    send: (client, limits) => (prefix === null ? client.delete(key, limits) : client.deleteRange({ prefix }, limits)),
    needs: rootOnly,
    expect: (store) => ({ revision: store.execute(command).revision }),
  });
}

type CallName = "apply" | "rollback" | "list" | "HTTP list" | "types" | "put" | "probe" | "delete" | "typed read";

/** The calls of the native protocols. */
export const configurationCalls: Readonly<Record<CallName, CallDraw>> = {
  apply: (draw) => applyCall(draw),
  rollback(draw) {
    const prefix = draw.of(prefixes);
    const numbers = deploymentsOf(draw.store, prefix).flatMap(({ number }) => number || []);
    return rollbackCall(draw, prefix, draw.chance(0.5) ? undefined : draw.of([...numbers, ...numbers, 1]), {
      dryRun: draw.chance(0.1),
      failOnHotfix: draw.chance(0.3),
    });
  },
  list: (draw) => listCall(draw),
  "HTTP list"(draw) {
    const query = { prefix: outerPrefix, consistency: draw.consistency() };
    return {
      ...plainRoute(draw, "GET /v1/deployments", { query }),
      needs: rootOnly,
      isStale: query.consistency === "stale",
      expect(store) {
        const all = prefixes.flatMap((prefix) => deploymentsOf(store, prefix).map((one) => ({ ...one, prefix })));
        const listed = (isWanted: boolean, name: string): readonly object[] =>
          all
            .filter(({ isRollback }) => isRollback === isWanted)
            .sort((a, b) => b.revision - a.revision)
            .map(({ prefix, number, revision, author, message }) => ({
              prefix,
              [name]: number,
              revision,
              author: author || null,
              message,
            }));
        return { deployments: listed(false, "number"), rollbacks: listed(true, "restores") };
      },
    };
  },
  types(draw) {
    const prefix = draw.of(prefixes);
    const query = { prefix, revision: draw.chance(0.5) ? drawRevision(draw) : undefined, consistency: "linearizable" };
    return {
      ...plainRoute(draw, "GET /v1/types", { query }),
      needs: rootOnly,
      expect(store) {
        const all = Array.from(store.typesAt(spanOfPrefix(prefix), query.revision), ([key, { type }]) => ({
          key,
          type,
        }));
        const isPage = ({ types = [], more = false }): boolean =>
          matches(more ? all.slice(0, types.length) : all, types);
        return failureAt(store, prefix, query.revision) ?? isPage;
      },
    };
  },
  put(draw) {
    const key = draw.of(documentKeys);
    const { text, stored } = drawText(draw);
    const expect = (store: ReferenceStore): object => {
      if (isRefused(store, { key, text, hasLease: false })) return { error: "INVALID_REQUEST" };
      return { revision: store.execute({ kind: "put", key, ...stored, ifRevision: null, ...noLease }).revision };
    };
    const checks = { needs: rootOnly, expect };
    if (draw.chance(0.4))
      return { ...routeCall(draw, "PUT /v1/kv/{key}", { name: key, body: keyBytes(text) }), ...checks };
    const isTxn = draw.chance(0.3);
    return callOf(draw, "put by hand", {
      input: { key, text, isTxn },
      takesId: true,
      send: (client, limits) =>
        isTxn ? client.txn({ then: [{ put: key, value: text }] }, limits) : client.put(key, text, limits),
      ...checks,
    });
  },
  /** A put whose condition never holds gets the verdict too, and leaves no keys that form no document. */
  probe(draw) {
    const key = draw.of(probedKeys);
    const { text } = drawText(draw);
    const hasLease = draw.chance(0.4);
    const options = { ifRevision: 1, ttlMs: hasLease ? 1000 : undefined };
    return callOf(draw, "put that changes nothing", {
      input: { key, text, hasLease },
      send: (client, limits) => client.put(key, text, { ...options, ...limits }),
      needs: rootOnly,
      expect(store) {
        const [refused, accepted] = [{ error: "INVALID_REQUEST" }, { ok: false }];
        if (isRefused(store, { key, text, hasLease }))
          return hasLease && mayOvertakeCreation(draw, store, key) ? oneOf(refused, accepted) : refused;
        // The leader reads no large value for its verdict, and in a simulation even `{}` can be large.
        const isBelowEmpty = textsAt(store, outerPrefix)[key.slice(0, key.lastIndexOf("/"))] === "{}";
        return isBelowEmpty && !hasLease ? oneOf(refused, accepted) : accepted;
      },
    });
  },
  delete: (draw) => deleteCall(draw, draw.of(documentKeys), draw.chance(0.15) ? draw.of(prefixes) : null),
  "typed read"(draw) {
    const prefix = draw.of(prefixes);
    const revision = draw.chance(0.7) ? drawRevision(draw) : undefined;
    return callOf(draw, "typed read", {
      input: { prefix, revision },
      send: (client, limits) =>
        client
          .prefix(prefix)
          .object(documentSchema)
          .get({ ...limits, revision }),
      needs: rootOnly,
      // A current revision can be compacted between two pages.
      tolerates: revision === undefined ? ["COMPACTED"] : [],
      expect: (store) => failureAt(store, prefix, revision) ?? canonical(documentAt(store, prefix, revision)),
    });
  },
};

/** The etcd API refuses no value, and reads no revision below the compacted one. */
export const etcdConfigurationCalls: Readonly<Record<string, CallDraw>> = {
  put(draw) {
    const key = draw.of(documentKeys);
    const { text, stored } = drawText(draw);
    return {
      ...etcdCall(draw, "KV/Put", { key: keyBytes(key), value: keyBytes(text) }),
      needs: rootOnly,
      expect: (store) => ({
        header: { revision: store.execute({ kind: "put", key, ...stored, ifRevision: null, ...noLease }).revision },
      }),
    };
  },
  delete: (draw) => plainEtcdCalls.delete(draw, draw.of(documentKeys)),
  range(draw) {
    const span = spanOfPrefix(draw.of(prefixes));
    const revision = drawRevision(draw);
    return {
      ...etcdCall(draw, "KV/Range", { ...etcdRangeOf(span), revision }),
      needs: rootOnly,
      expect: (store) =>
        unreadable(store, revision) === null ? { count: store.find(span, revision).length } : etcdFailure("compacted"),
    };
  },
};

/** A past revision, usually at or next to a deployment. */
export function drawRevision(draw: Draws): number {
  const kept = overlapping(draw.store.pasts, spanOfPrefix("cfg/")).flatMap(({ deployments }) => deployments);
  const revision =
    kept.length > 0 && draw.chance(0.8) ? draw.of(kept).revision + draw.of([-2, -1, 0, 0, 1]) : draw.revision();
  return Math.max(1, Math.min(revision, draw.store.revision));
}

export function failureAt(store: ReferenceStore, prefix: string, revision: number | undefined): object | null {
  const failure = unreadable(store, revision, spanOfPrefix(prefix));
  return failure && { error: failure.error };
}

/** The message identifies the revision of a call. */
function newMessage(draw: Draws): string {
  return `change ${draw.mix.count++}`;
}

/** Whether `next` is one revision with this message, which changes only keys of the prefix that have no lease. */
function isRevisionOf(
  store: ReferenceStore,
  next: ReferenceStore,
  { prefix, message }: { readonly prefix: string; readonly message: string },
): boolean {
  const changes = next.changesAfter(store.revision);
  return (
    changes.length > 0 &&
    changes.every(
      ({ key, annotation, previous }) =>
        annotation?.message === message && isIn(key, spanOfPrefix(prefix)) && (previous?.lease ?? 0) === 0,
    )
  );
}

function deploymentAt(store: ReferenceStore, prefix: string): Deployment | undefined {
  return deploymentsOf(store, prefix).find(({ revision }) => revision === store.revision);
}
