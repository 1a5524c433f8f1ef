/**
 * Removes from the responses to lease queries what a user may not know. The queries name no keys, so the leader checks
 * each lease as a whole. A check of the requested page alone would reveal where a hidden key sorts, and so its name.
 * Any user can still find out whether a lease has a hidden key.
 */
import { Rights } from "../../auth/rights.ts";
import { ByteReader } from "../../lib/bytes/byte_reader.ts";
import { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { ProaError } from "../../lib/errors.ts";
import {
  countReadable,
  firstReadable,
  hasHiddenKey,
  type LeaseIndex,
  type NodeService,
} from "../../store/groups/mod.ts";
import {
  type LeaseView,
  QueryCursor,
  readLeaseResponse,
  readLeasesResponse,
  writeLeaseResponse,
  writeLeasesResponse,
} from "../../wire/mod.ts";
import { responseTooLargeError } from "../errors.ts";
import { spaceOf } from "../group.ts";
import type { ServiceRequest } from "../request.ts";
import type { Access } from "./access.ts";
import { unreadableLease } from "./access_errors.ts";
import { anonymousCaller } from "./caller.ts";

/** The most keys and leases that are checked for one response. Clients split a batch of reads that has more. */
const checksMax = 30_000;

interface Dependencies {
  readonly node: NodeService;
  readonly access: Access;
}

/** A user who may read only some keys. */
interface Viewer {
  readonly leases: LeaseIndex;
  readonly rights: Rights;
  readonly deny: (id: number) => ProaError;
  /** Replaces the page of a lease with hidden keys, if only its first key was requested. */
  readonly firstKey: Uint8Array | null;
}

/** The responses of a read on this node as its caller may see them, or the error for the whole read. */
export function visibleResponses(
  dependencies: Dependencies,
  request: ServiceRequest,
  responses: Uint8Array,
): Uint8Array | ProaError {
  const viewer = authorizeLeases(dependencies, request);
  if (viewer === null) return responses;
  return viewer instanceof ProaError ? viewer : rewrite({ queries: request.body, responses }, viewer);
}

/** The error for a read whose responses are too large. A denial comes first, because hidden keys add to the size. */
export function oversizedReadError(dependencies: Dependencies, request: ServiceRequest): ProaError {
  const verdict = authorizeLeases(dependencies, request);
  return verdict instanceof ProaError ? verdict : responseTooLargeError();
}

/** Null if the responses can hold nothing that is hidden from the caller. */
function authorizeLeases(
  { node, access }: Dependencies,
  { group, body, caller = anonymousCaller }: ServiceRequest,
): Viewer | ProaError | null {
  if (!access.rules.enabled || !readsLeases(body)) return null;
  const space = spaceOf({ node, group });
  const rights = access.rightsOf(caller, space);
  if (!(rights instanceof Rights)) return rights;
  if (rights.mayReadAll) return null;
  const leases = node.leasesOf(group);
  const deny = (id: number): ProaError =>
    unreadableLease(caller.user ?? "", id, { ...access.denialScope(space), rights });
  const withHidden = [...listedLeases(body)].find((id) => hasHiddenKey(leases, id, rights));
  if (withHidden === undefined) return { leases, rights, deny, firstKey: null };
  const firstKey = requestsOnlyFirstKey(body) ? firstReadable(leases, withHidden, rights) : null;
  return firstKey === null ? deny(withHidden) : { leases, rights, deny, firstKey };
}

/**
 * The smallest page is how HTTP clients and the library request the time of a lease. In a batch, the length of a hidden key
 * could decide whether the responses are too large, so a batch is denied, and its sender repeats each query separately.
 */
function requestsOnlyFirstKey(queries: Uint8Array): boolean {
  const cursor = new QueryCursor(queries);
  const query = cursor.next() ? cursor.decode() : null;
  return query?.kind === "lease" && query.limit === 1 && query.start.length === 0 && !cursor.next();
}

function readsLeases(queries: Uint8Array): boolean {
  for (const cursor = new QueryCursor(queries); cursor.next();) if (cursor.needsLeaseClock) return true;
  return false;
}

/** The leases whose keys the queries request. */
function listedLeases(queries: Uint8Array): ReadonlySet<number> {
  const ids = new Set<number>();
  for (const cursor = new QueryCursor(queries); cursor.next();) {
    const query = cursor.needsLeaseClock ? cursor.decode() : null;
    if (query?.kind === "lease" && query.limit !== 0) ids.add(query.id);
  }
  return ids;
}

function rewrite(
  { queries, responses }: { readonly queries: Uint8Array; readonly responses: Uint8Array },
  { leases, rights, deny, firstKey }: Viewer,
): Uint8Array | ProaError {
  /** Null for a lease without hidden keys. */
  const counts = new Map<number, number | null>();
  const visible = (lease: LeaseView): LeaseView => {
    const { id } = lease;
    if (!counts.has(id)) counts.set(id, hasHiddenKey(leases, id, rights) ? countReadable(leases, id, rights) : null);
    return { ...lease, keyCount: counts.get(id) ?? lease.keyCount };
  };
  const reader = new ByteReader(responses);
  const writer = new ByteWriter(responses.length);
  let checks = 0;
  for (const cursor = new QueryCursor(queries); cursor.next();) {
    if (!cursor.needsLeaseClock) {
      const start = reader.position;
      reader.skip(reader.u32());
      writer.bytes(responses.subarray(start, reader.position));
    } else if (cursor.decode().kind === "leases") {
      const page = readLeasesResponse(reader);
      checks += page.leases.length;
      writeLeasesResponse(writer, { ...page, leases: page.leases.map(visible) });
    } else {
      const { revision, lease, ...page } = readLeaseResponse(reader);
      // The next page is denied, so that no caller takes the readable keys for all keys.
      const { keys, more } = firstKey === null ? page : { keys: [firstKey], more: true };
      checks += keys.length;
      // A read that took several slices may list a key that the lease no longer has.
      if (lease !== null && keys.some((key) => !rights.mayReadKey(key))) return deny(lease.id);
      // After an empty page, `more` would tell whether a hidden key follows the start.
      writeLeaseResponse(writer, { revision, lease: lease && visible(lease), keys, more: more && keys.length > 0 });
    }
    if (checks > checksMax) return responseTooLargeError();
  }
  return writer.peek();
}
