/**
 * Restores a kept deployment: an apply whose input is the keys and the types that the prefix had at that deployment. Its
 * revision lacks the mark of a deployment, so the next apply treats the restored keys as hotfixes.
 */
import { nullIfFailed, proa, type Hint } from "../../lib/errors.ts";
import { compareBytes, prefixEnd } from "../../lib/bytes/key_order.ts";
import { displayKey, utf8Text } from "../../lib/text/key_text.ts";
import { prefixFlags } from "../../lib/text/shell_quote.ts";
import { sameKeyType } from "../../lib/documents/value_types.ts";
import { featureLevels, keyBytes, keyText, type StoredDeployment } from "../../wire/mod.ts";
import type { Admin } from "../admin.ts";
import type { CallOptions } from "../calls.ts";
import { HistoryPin } from "../history_pin.ts";
import { type DeployedPrefix, listDeployments, numberAt, numbered, previousNumber } from "../keys/deployments.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { readDeployments, readTypes } from "../keys/types.ts";
import { withHotfix, withLastWrite } from "../last_write.ts";
import { NotAppliedError } from "../outcomes.ts";
import type { ClientClock } from "../rpc/router.ts";
import { applyKeys, type ApplyOutcome, type ApplyPorts, type ApplyRequest } from "./apply.ts";
import { withForeignWrites } from "./hotfixes.ts";
import { InnerPrefixes } from "./owners.ts";
import { isManaged, type Plan, type WantedKeys, type WantedPut } from "./plan.ts";
import { intrusionRefusal, mergeRefusal, prefixWords, type Refusal, unwritableRefusal } from "./refusals.ts";

export type RollbackClient = ApplyPorts["store"] & Pick<KeyStore, "scan"> & { readonly admin: Pick<Admin, "status"> };

/** A kept deployment of a prefix, and all records of that prefix. */
export interface ChosenDeployment {
  readonly deployed: DeployedPrefix;
  readonly target: StoredDeployment;
  /** The deployed prefixes in and around that prefix. */
  readonly prefixes: readonly DeployedPrefix[];
}

/** Without `number`, the deployment that the one in effect has replaced. Rejects with NOT_FOUND or UPGRADE_NEEDED. */
export async function chooseDeployment(
  client: RollbackClient,
  {
    prefix,
    number,
    action,
  }: { readonly prefix: Uint8Array; readonly number?: number | undefined; readonly action: string },
  options: CallOptions,
): Promise<ChosenDeployment> {
  const prefixes = await readDeployments(client, { start: prefix, end: prefixEnd(prefix) }, options);
  const deployed = prefixes.find((one) => compareBytes(one.prefix, prefix) === 0 && one.deployments.length > 0);
  if (deployed === undefined) throw await noDeploymentsError(client, { prefix, prefixes, action }, options);
  const wanted = number ?? previousNumber(deployed);
  const target = numbered(deployed, wanted);
  if (target !== null) return { deployed, target, prefixes };
  const kept = listDeployments([deployed]).map((one) => one.number);
  const name = displayKey(prefix);
  const list = ["to list the deployments: ", listCommand(prefix)];
  if (number !== undefined) {
    if (number > (kept[0] ?? 0)) throw notFound(action, `${name} has no deployment ${number}`, list);
    const hint = ["the setting history_deployments keeps more; ", ...list];
    throw notFound(action, `deployment ${number} of ${name} is no longer kept`, hint);
  }
  const current = numbered(deployed, numberAt(deployed));
  if (current === null) throw notFound(action, `no kept deployment of ${name} is in effect`, list);
  const isFirst = current.number === 1 || (wanted === null && deployed.deployments.at(-1) !== current);
  const problem = isFirst
    ? `deployment ${current.number} is in effect, and ${name} has none before it`
    : `the deployment before ${current.number} of ${name} is no longer kept`;
  // The state before a kept deployment is always kept.
  const before = [...prefixWords(prefix), "--rev", String(current.revision - 1)];
  throw notFound(action, problem, [
    `to compare with the keys before deployment ${current.number}: `,
    proa`kv diff ${before}`,
    "; to restore them: ",
    proa`kv revert ${before} ${prefixFlags(utf8Text(prefix))}`,
  ]);
}

/** `prefixes` are the deployed prefixes that overlap `prefix`. */
export async function noDeploymentsError(
  client: RollbackClient,
  query: { readonly prefix: Uint8Array; readonly prefixes: readonly DeployedPrefix[]; readonly action: string },
  options: CallOptions,
): Promise<NotAppliedError> {
  const { prefix, action } = query;
  const others = query.prefixes.filter(({ deployments }) => deployments.length > 0).map((one) => one.prefix);
  const name = prefix.length === 0 ? "the empty prefix" : displayKey(prefix);
  const whole = others.findLast(({ length }) => length < prefix.length);
  if (whole !== undefined) {
    const problem = `${name} is only a part of the deployed prefix ${displayKey(whole)}`;
    return notFound(action, problem, ["a deployment covers its whole prefix; to list them: ", listCommand(whole)]);
  }
  if (others.length > 0) {
    const names = others.slice(0, namedPrefixesMax).map((other) => displayKey(other));
    const problem = `${name} has no deployments of its own, but contains ${names.join(", ")}`;
    const more = others.length > names.length ? ` and ${others.length - names.length} more` : "";
    return notFound(action, problem + more, ["name one deployed prefix; to list them: ", listCommand(prefix)]);
  }
  const level = (await client.admin.status(options).catch(nullIfFailed))?.level?.agreed ?? Infinity;
  if (level >= featureLevels.configurations)
    return notFound(action, `${name} has no kept deployments`, "each apply that changes a key makes one");
  const problem = `the cluster records no deployments below feature level ${featureLevels.configurations}`;
  return new NotAppliedError("UPGRADE_NEEDED", `Cannot ${action}: ${problem}`, {
    hint: ["after the upgrade of all nodes, raise the level: ", proa`cluster upgrade`],
  });
}

const namedPrefixesMax = 5;

function notFound(action: string, problem: string, hint: Hint): NotAppliedError {
  return new NotAppliedError("NOT_FOUND", `Cannot ${action}: ${problem}`, { hint });
}

function listCommand(prefix: Uint8Array) {
  return proa`kv history ${prefixWords(prefix)} --deployments`;
}

/**
 * Here, a hotfix is a key that differs from the deployment in effect, so the keys of an earlier rollback are none. A hotfix that
 * this deployment has left in place remains one, such as a key that its input has only with `if_absent`.
 */
export async function restoreDeployment(
  { client, clock }: { readonly client: RollbackClient; readonly clock: ClientClock },
  { deployed, target, prefixes }: ChosenDeployment,
  request: Pick<ApplyRequest, "dryRun" | "message" | "failOnHotfix">,
  limits: CallOptions,
): Promise<ApplyOutcome> {
  const options = (HistoryPin.of(limits) ?? new HistoryPin()).add({
    timeoutMs: limits.timeoutMs,
    signal: limits.signal,
  });
  const { prefix } = deployed;
  const current = numbered(deployed, numberAt(deployed));
  const then = new InnerPrefixes(prefixes, prefix, target.revision);
  const wanted = await keysToRestore(client, { deployed, target, prefixes }, options);
  const findHotfixes: ApplyRequest["findHotfixes"] = async (plan) => {
    const { changes, revision } = plan;
    const read = { ...options, revision };
    const deployedValues =
      current && (await valuesAt(client, prefix, changes, { ...options, revision: current.revision }));
    const values = await valuesAt(client, prefix, changes, read);
    const { differing = [], same = [] } = Object.groupBy(changes, ({ key }) => {
      const [old, now] = [deployedValues?.get(keyText(key)), values.get(keyText(key))];
      const isSame = old === undefined || now === undefined ? old === now : compareBytes(old, now) === 0;
      return deployedValues !== null && isSame ? "same" : "differing";
    });
    const older = same.filter(({ modRevision, retypedFrom }) => modRevision < (current?.revision ?? 0) && !retypedFrom);
    const left = (await withHotfix(client, older, { ...read, prefix })).filter(({ write }) => !write.isDelete);
    // If the deployment in effect is no longer kept, only the mark of a write tells that it was deployed.
    const found = await withLastWrite(
      client,
      differing,
      read,
      ({ annotation }) => current !== null || annotation?.isDeployment !== true,
    );
    return withForeignWrites(client, plan, [...found, ...left], read);
  };
  const rollback = { ifRevision: null, requestId: null, noAdopt: true, allowShrink: true, restores: target.number };
  const refusalOf = ({ intrusions, skipped, changes, nullChanges }: Plan): Refusal | null => {
    const leased = unwritableRefusal(skipped);
    return (
      intrusionRefusal(intrusions, `apply the files of deployment ${target.number} without them`) ??
      mergeRefusal(then.keysOf([...changes, ...nullChanges]), target.number) ??
      (leased?.reason === "unwritable_key" ? { ...leased, hint: "put these keys again without a TTL" } : null)
    );
  };
  return applyKeys({ store: client, clock }, { ...wanted, ...request, ...rollback, refusalOf, findHotfixes }, options);
}

/**
 * The keys that the prefix owned at the deployment. Those that have since moved to an inner prefix are left out if they are
 * unchanged. The others remain, so the rollback is refused instead of restoring only a part of the deployment. The keys that the
 * prefix has since taken over from an inner prefix are wanted too, so the plan changes them only if they differ.
 */
async function keysToRestore(
  client: RollbackClient,
  { deployed: { prefix }, target, prefixes }: ChosenDeployment,
  options: CallOptions,
): Promise<WantedKeys> {
  const { puts, nulls } = await keysAt(client, prefix, target.revision, options);
  const [then, inner] = [new InnerPrefixes(prefixes, prefix, target.revision), new InnerPrefixes(prefixes, prefix)];
  const owned = [...puts, ...nulls].filter(({ key }) => !then.has(key));
  const moved = new Set(inner.intrusionsOf(owned).map(({ key }) => keyText(key)));
  const now = moved.size === 0 && then.equals(inner) ? null : await keysAt(client, prefix, undefined, options);
  const current = new Map([...(now?.nulls ?? []), ...(now?.puts ?? [])].map((one) => [keyText(one.key), one]));
  const isWanted = (item: WantedPut | WantedNull): boolean => {
    const stored = current.get(keyText(item.key));
    if (then.has(item.key)) return stored !== undefined && !inner.has(item.key);
    return stored === undefined || !moved.has(keyText(item.key)) || !isSameItem(item, stored);
  };
  return { prefix, puts: puts.filter(isWanted), nulls: nulls.filter(isWanted) };
}

type WantedNull = NonNullable<WantedKeys["nulls"]>[number];

function isSameItem(a: WantedPut | WantedNull, b: WantedPut | WantedNull): boolean {
  if (!sameKeyType(a.type ?? null, b.type ?? null)) return false;
  return "value" in a && "value" in b ? compareBytes(a.value, b.value) === 0 : !("value" in a || "value" in b);
}

/** The keys of the prefix at `revision`, which include those that its deployment has only left in place. */
async function keysAt(
  client: RollbackClient,
  prefix: Uint8Array,
  revision: number | undefined,
  options: CallOptions,
): Promise<Required<Omit<WantedKeys, "kept">>> {
  const range = { start: prefix, end: prefixEnd(prefix) };
  const { types } = await readTypes(client, range, { revision: revision ?? null }, options);
  const puts: WantedPut[] = [];
  for await (const item of client.scan({ prefix }, { ...options, revision })) {
    const type = types?.get(keyText(item.key));
    if (isManaged(item))
      puts.push({ key: item.key, value: item.value, ifRevision: null, type: type?.type === "null" ? undefined : type });
  }
  const nulls = [...(types ?? [])].flatMap(([key, type]) => (type.type === "null" ? { key: keyBytes(key), type } : []));
  return { prefix, puts, nulls };
}

/** The values of `items` by their `keyText`. A key with a lease was never deployed, so it counts as missing. */
async function valuesAt(
  client: RollbackClient,
  prefix: Uint8Array,
  items: readonly { readonly key: Uint8Array }[],
  options: CallOptions & { readonly revision: number },
): Promise<ReadonlyMap<string, Uint8Array>> {
  const names = new Set(items.map(({ key }) => keyText(key)));
  const values = new Map<string, Uint8Array>();
  if (names.size === 0) return values;
  for await (const item of client.scan({ prefix }, options))
    if (isManaged(item) && names.has(keyText(item.key))) values.set(keyText(item.key), item.value);
  return values;
}
