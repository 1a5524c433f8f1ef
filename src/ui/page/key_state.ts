/** The state of the key browser: open folders, changes since the page was opened, and the values of visible rows. */
import { effect, signal } from "@preact/signals";
import type { Json } from "../../api/types.ts";
import * as api from "./api.ts";
import { prefixEnd, type Bytes, bytesOfText, displayText, valueOf } from "./bytes.ts";
import { type Entry, type Level, levelBelow, type Source, sourceOf } from "./key_levels.ts";
import { limitedTo, readableRanges } from "./key_ranges.ts";
import type { KeyItem, Permission } from "./shapes.ts";
import { pastTime, space } from "./location.ts";
import { isBusy, latest } from "./state.ts";
import { sizeText } from "../../lib/size.ts";
import { BoundedMap } from "../../lib/bounded_map.ts";
import { utf8Text } from "../../lib/key_text.ts";

export type Row =
  | { readonly kind: "key"; readonly depth: number; readonly key: Bytes; readonly item: KeyItem }
  | {
      readonly kind: "folder";
      readonly depth: number;
      readonly path: Bytes;
      readonly isOpen: boolean;
      readonly count: string;
    }
  | { readonly kind: "more"; readonly depth: number; readonly path: Bytes };

export const rows = signal<readonly Row[]>([]);
/** The revision of the listing; null before the first response. */
export const listedRevision = signal<number | null>(null);
/** Only keys that begin with this. */
export const prefixFilter = signal<Bytes>("");
export const listError = signal<string | null>(null);
/** Why the values of the listed keys could not be read. */
export const previewError = signal<string | null>(null);
/** The user's permissions; null if access is unrestricted. */
export const permissions = signal<readonly Permission[] | null>(null);
/** When the permissions were read, on the clock of `performance.now()`. */
let permissionsAt = -Infinity;

/** Up to this many keys are fetched in one request. With more, each open folder is fetched separately. */
const singleFetchKeysMax = 1000;
/** Up to this many keys, all folders are initially open. */
const expandedKeysMax = 200;
const levelEntries = 500;

/** Folders that the user has toggled from their initial state. */
const toggled = new Set<Bytes>();
/** The key that the URL named when the space was opened. Its folders are initially open. */
let linkedKey: Bytes = "";
/** The entry limit of each folder for which the user requested more. */
const entryLimits = new Map<Bytes, number>();

/** For each key that changed while the page was open: its revision, and when that was first seen. */
export const changes = new BoundedMap<Bytes, { readonly revision: number; readonly at: number }>(5000);
let revisionAtStart: number | null = null;

export function toggleFolder(path: Bytes): void {
  if (!toggled.delete(path)) toggled.add(path);
  void refresh();
}

export function showMore(path: Bytes): void {
  entryLimits.set(path, (entryLimits.get(path) ?? levelEntries) + levelEntries);
  void refresh();
}

/** Lists the keys with the folders of `key` open. */
export function revealKey(key: Bytes | null): void {
  linkedKey = key ?? "";
  void refresh();
}

export function findPrefix(text: Bytes): void {
  prefixFilter.value = text;
  void refresh();
}

/** Counts the resets. A response to a request from before a reset is dropped. */
export let generation = 0;

/** Discards everything that was read for another space, time or user. */
export function resetKeys(): void {
  generation++;
  newestRefresh++;
  for (const known of [toggled, entryLimits, changes]) known.clear();
  revisionAtStart = null;
  permissions.value = previewError.value = null;
  permissionsAt = -Infinity;
  rows.value = [];
  listedRevision.value = null;
  listError.value = null;
  previews.value = new Map();
  leaseExpiries.value = new Map();
}

/** The highest key count that any node reports for the space. */
export function keyCount(): number {
  return Math.max(0, ...(latest.value?.nodes.map(({ status }) => status?.key_count ?? 0) ?? []));
}

/** Refreshes the listing when the store changes. The longer a refresh takes, the less often it runs. */
export function watchKeys(): () => void {
  let dueAt = 0;
  return effect(() => {
    const revision = Math.max(0, ...(latest.value?.nodes.map(({ status }) => status?.revision ?? 0) ?? []));
    if (latest.value === null || document.hidden) return;
    // Permissions and leases change without a new revision.
    if (
      performance.now() <
      dueAt + (revision === listedRevision.peek() || pastTime.peek() !== null ? slowRefreshMs : 0)
    )
      return;
    const startedAt = performance.now();
    dueAt = Infinity;
    void refresh().finally(() => {
      const now = performance.now();
      const pauseMs = isBusy() ? slowRefreshMs : Math.max(refreshIntervalMs, 10 * (now - startedAt));
      dueAt = now + Math.min(slowRefreshMs, pauseMs);
    });
  });
}

/** The longest refresh interval, used while the cluster is busy or responds slowly. Milliseconds. */
const slowRefreshMs = 5000;
const refreshIntervalMs = 1000;

let newestRefresh = 0;

export async function refresh(): Promise<void> {
  const number = ++newestRefresh;
  const prefix = prefixFilter.value;
  const at = pastTime.value;
  let revision = 0;
  const source = await readableKeys(
    { at },
    (page) => (revision = Math.max(revision, page.at_revision ?? page.revision)),
  );
  try {
    const first = mayFitOneFetch(prefix)
      ? await source({ start: prefix, end: prefixEnd(prefix), limit: singleFetchKeysMax })
      : null;
    const isComplete = first !== null && !first.more;
    const isOpenByDefault = isComplete && first.kvs.length <= expandedKeysMax;
    const found: Row[] = [];
    await addLevel(found, {
      path: prefix,
      depth: 0,
      source: isComplete ? sourceOf(first.kvs) : source,
      isOpenByDefault,
    });
    if (number !== newestRefresh) return;
    if (revision > 0 && at === null) recordChanges(found, revision); // 0: the user may read nothing under this prefix
    rows.value = found;
    listedRevision.value = revision;
    listError.value = null;
  } catch (error) {
    if (number === newestRefresh) listError.value = error instanceof Error ? error.message : String(error);
  }
}

/** Lists the keys that the user may read. The source throws if a request fails. */
export async function readableKeys(
  options: Parameters<typeof api.listKeys>[1],
  onPage?: (page: Json<"page">) => void,
): Promise<Source> {
  const unlimited: Source = async (range) => {
    const response = await api.listKeys(range, options);
    if (!response.ok) throw new Error(api.failureText(response));
    onPage?.(response.value);
    return response.value;
  };
  const granted = await currentPermissions();
  return granted === null ? unlimited : limitedTo(readableRanges(granted, space.value), unlimited);
}

/** Keeps the known permissions if they cannot be read, as during an election. */
async function currentPermissions(): Promise<readonly Permission[] | null> {
  if (performance.now() < permissionsAt + slowRefreshMs) return permissions.peek();
  const requested = generation;
  const response = await api.getPermissions();
  if (requested !== generation) return response.ok ? response.value : null;
  permissionsAt = performance.now();
  if (response.ok) permissions.value = response.value;
  return permissions.peek();
}

/** Whether it is worth asking for all keys that begin with `prefix`. */
function mayFitOneFetch(prefix: Bytes): boolean {
  return prefix !== "" || permissions.value !== null || keyCount() <= singleFetchKeysMax;
}

interface LevelOptions {
  readonly path: Bytes;
  readonly depth: number;
  readonly source: Source;
  readonly isOpenByDefault: boolean;
}

async function addLevel(found: Row[], { path, depth, source, isOpenByDefault }: LevelOptions): Promise<void> {
  const level: Level = await levelBelow(source, path, entryLimits.get(path) ?? levelEntries);
  for (const entry of level.entries) {
    const row = rowOf(entry, depth, isOpenByDefault);
    found.push(row);
    if (row.kind === "folder" && row.isOpen) {
      await addLevel(found, { path: row.path, depth: depth + 1, source, isOpenByDefault });
    }
  }
  if (level.more) found.push({ kind: "more", depth, path });
}

function rowOf(entry: Entry, depth: number, isOpenByDefault: boolean): Row {
  if (entry.kind === "key") return { kind: "key", depth, key: entry.key, item: entry.item };
  const { path, count, hasMore } = entry;
  // Locks have a panel of their own.
  const isOpen = toggled.has(path) !== ((isOpenByDefault && path !== "/proa/") || linkedKey.startsWith(path));
  return {
    kind: "folder",
    depth,
    path,
    isOpen,
    count: `${count}${hasMore ? "+" : ""} key${count === 1 ? "" : "s"}`,
  };
}

function recordChanges(found: readonly Row[], revision: number): void {
  revisionAtStart ??= revision;
  for (const row of found) {
    if (row.kind !== "key") continue;
    const { mod_revision: changed } = row.item;
    if (changed <= revisionAtStart || changes.get(row.key)?.revision === changed) continue;
    changes.renew(row.key, { revision: changed, at: Date.now() });
  }
}

/** The first characters of each key's value, with its revision. */
export const previews = signal<ReadonlyMap<Bytes, { readonly revision: number; readonly text: string }>>(new Map());
/** When leases end, on the clock of the browser. */
export const leaseExpiries = signal<ReadonlyMap<number, number>>(new Map());

const previewLength = 200;
const previewsMax = 2000;
let isFetching = false;
/** The rows that came into view during a fetch. */
let queued: readonly Row[] | null = null;
let leasesAt = -Infinity;

/** Fetches the missing values and leases of the visible rows. */
export async function fetchPreviews(visibleRows: readonly Row[]): Promise<void> {
  queued = isFetching ? visibleRows : null;
  if (isFetching) return;
  const keys = visibleRows.flatMap((row) => (row.kind === "key" ? [row] : []));
  const missing = keys.filter(({ key, item }) => previews.value.get(key)?.revision !== item.mod_revision).slice(0, 50);
  const leases = keys.map(({ item }) => item.lease).filter((id) => id !== 0);
  const leased = pastTime.value === null && performance.now() > leasesAt + refreshIntervalMs && leases.length > 0;
  if (missing.length === 0 && !leased) return;
  isFetching = true;
  await Promise.all([missing.length === 0 ? null : fetchValues(missing), leased ? fetchLeases(leases) : null]);
  isFetching = false;
  if (queued !== null) await fetchPreviews(queued);
}

async function fetchValues(missing: readonly (Row & { readonly kind: "key" })[]): Promise<void> {
  const requested = generation;
  const [keys, at] = [missing.map(({ key }) => key), pastTime.value];
  const response = await api.getValues(keys, at);
  previewError.value = response.ok ? null : api.failureText(response);
  if (!response.ok || requested !== generation) return;
  const known = new Map(previews.value.size > previewsMax ? [] : previews.value);
  response.value.forEach((result, index) => {
    const row = missing[index];
    if (row !== undefined)
      known.set(row.key, { revision: row.item.mod_revision, text: result === undefined ? "" : preview(result) });
  });
  previews.value = known;
}

function preview(item: KeyItem): string {
  const value = valueOf(item);
  const text = utf8Text(value);
  return text === null ? `${sizeText(value.length)}, binary` : displayText(bytesOfText(text.slice(0, previewLength)));
}

/** One page usually holds all leases of a space. The other wanted leases are read singly, again once they should end. */
export async function fetchLeases(wanted: readonly number[]): Promise<void> {
  const requested = generation;
  const response = await api.call("GET /v1/leases", { query: { limit: 2000 } });
  const page = response.ok ? response.value : { leases: [], more: false };
  const ends = new Map(page.leases.map(({ id, remaining_ms: left }) => [id, Date.now() + left]));
  for (const id of page.more ? wanted : []) {
    if (ends.has(id) || (leaseExpiries.peek().get(id) ?? 0) > Date.now()) continue;
    const lease = await api.call("GET /v1/leases/{id}", { name: id, query: { limit: 1 } });
    if (lease.ok) ends.set(id, Date.now() + lease.value.remaining_ms);
  }
  leasesAt = performance.now();
  if (!response.ok || requested !== generation) return;
  const running = page.more ? [...leaseExpiries.peek()].filter(([, end]) => end > Date.now()) : [];
  leaseExpiries.value = new Map([...running, ...ends]);
}
