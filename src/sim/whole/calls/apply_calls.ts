/** Applies of the library, which must take effect in one revision and on exactly the state before it. */
import type { ApplyOptions } from "../../../client/apply/from_object.ts";
import { utf8Text } from "../../../lib/key_text.ts";
import { keyBytes } from "../../../wire/mod.ts";
import type { Change } from "../../model/reference_history.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { isIn, type KeySpan, type SimpleCommand, spanOf } from "../../workload/operations.ts";
import { compareValues, type NamedValue, namedValue, valueBytes } from "../../workload/versions.ts";
import type { Draws } from "./draws.ts";
import { expectCommand } from "./expectations.ts";
import { callsOf, type LibraryCall, textOf } from "./library_calls.ts";

interface Apply {
  readonly span: KeySpan;
  readonly wanted: ReadonlyMap<string, NamedValue>;
  readonly options: ApplyOptions;
  /** The revision of the store when the call began. */
  readonly startRevision: number;
  readonly hasReportedConflict: boolean;
}

/** All keys of this prefix are text. */
const generatedSpan = { start: "k/a", end: "k/b" };

export const applyCalls = callsOf({
  apply: (draw) =>
    drawApply(
      draw,
      generatedSpan,
      draw.mix.keys.filter((key) => isIn(key, generatedSpan)),
    ),
});

/** Makes `span`, which is a prefix, equal to some of `keys`. They often keep their value. */
export function drawApply(draw: Draws, span: KeySpan, keys: readonly string[]): LibraryCall {
  const wanted = new Map<string, NamedValue>();
  for (const key of keys.filter(() => draw.chance(0.7))) {
    const stored = draw.store.keys.get(key);
    const isKept = stored !== undefined && utf8Text(valueBytes(stored)) !== null && draw.chance(0.6);
    wanted.set(key, isKept ? stored : namedValue(keyBytes(String(1000 + (draw.mix.count++ % 9000)))));
  }
  const options = { dryRun: draw.chance(0.1), ifRevision: draw.chance(0.3) ? draw.revision() : undefined };
  const values = new Map([...wanted].map(([key, value]) => [nameIn(span, key), textOf(valueBytes(value))]));
  const usesView = draw.chance(0.5);
  const startRevision = draw.store.revision;
  let hasReportedConflict = false;
  return {
    input: { prefix: span.start, values: [...values], options },
    async send(client, limits) {
      const all = { ...limits, ...options, allowEmpty: true, allowAnyPrefix: true };
      const result = await (usesView
        ? client.prefix(span.start).apply(values, all)
        : client.apply(span.start, values, all));
      hasReportedConflict = !result.ok;
      if (!result.ok) return { revision: result.revision, conflicts: result.conflicts.length > 0 };
      const { revision, added, changed, deleted } = result;
      return { revision, added, changed, deleted };
    },
    // The check of effects covers the permission to write.
    needs: (user) => user.may("read", span),
    tolerates: ["FORBIDDEN", "COMPACTED", "FUTURE_REVISION", "PRECONDITION_FAILED", "UPGRADE_NEEDED"],
    expect: (store) => expectApply(store, { span, wanted, options, startRevision, hasReportedConflict }),
  };
}

/** A write that an apply must notice, or must leave alone. */
export function drawInterference(draw: Draws, key: string): LibraryCall {
  const command: SimpleCommand = draw.chance(0.5)
    ? { kind: "delete", key, ifRevision: null }
    : { kind: "put", key, ...draw.value(), ifRevision: null, lease: 0, ttlMs: draw.of([0, 1000]) };
  return {
    input: command,
    send: (client, limits) =>
      command.kind === "put"
        ? client.put(key, valueBytes(command), { ...limits, ttlMs: command.ttlMs || undefined })
        : client.delete(key, limits),
    ...expectCommand(command, ({ revision }) => ({ revision })),
  };
}

function expectApply(
  store: ReferenceStore,
  { span, wanted, options, startRevision, hasReportedConflict }: Apply,
): unknown {
  const conflicts = store
    .changesAfter(options.ifRevision ?? store.revision)
    .filter(
      ({ key, version, previous }) =>
        isIn(key, span) && (wanted.has(key) || version?.lease === 0 || previous?.lease === 0),
    );
  // Between the plan and its transaction, a key can come and go, or change under a lease, without a trace in the state.
  const mayBeMissed = ({ key, revision }: Change): boolean =>
    revision > startRevision &&
    [startRevision, store.revision].every((at) => store.find(spanOf({ key }), at)[0]?.version.lease !== 0);
  if (conflicts.some((change) => hasReportedConflict || !mayBeMissed(change)))
    return { revision: store.revision, conflicts: true };
  const names = { added: new Array<string>(), changed: new Array<string>(), deleted: new Array<string>() };
  const then: SimpleCommand[] = [];
  for (const key of [...new Set([...wanted.keys(), ...store.find(span).map((found) => found.key)])].sort()) {
    const [stored, value] = [store.keys.get(key), wanted.get(key)];
    if (stored !== undefined && (stored.lease !== 0 || (value !== undefined && compareValues(stored, value) === 0)))
      continue;
    names[stored === undefined ? "added" : value === undefined ? "deleted" : "changed"].push(nameIn(span, key));
    then.push(
      value === undefined
        ? { kind: "delete", key, ifRevision: null }
        : { kind: "put", key, value: value.value, length: value.length, ifRevision: null, lease: 0, ttlMs: 0 },
    );
  }
  if (options.dryRun !== true) store.execute({ kind: "txn", conditions: [], then, else: [] });
  return { revision: store.revision, ...names };
}

function nameIn({ start }: KeySpan, key: string): string {
  return textOf(keyBytes(key.slice(start.length)));
}
