/** The subcommands of `proa lease`, except `keepalive`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { escapeBytes } from "../../output/escape.ts";
import { jsonLine, out } from "../../output/output.ts";
import { table } from "../../output/table.ts";
import { bytesOfJson, percentEncode } from "../../../src/lib/key_text.ts";
import { grantLease, listLeases, revokeLease, showLease } from "../../../src/client/http/lease_requests.ts";
import type { LeaseInfo, LeasePage, LeasesPage } from "../../../src/client/http/lease_requests.ts";
import { durationText } from "../../../src/lib/duration.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export interface GrantRequest {
  /** Milliseconds. */
  readonly ttl: number;
  readonly id: number | undefined;
  readonly requestId: string | undefined;
}

export async function grant({ ttl, id, requestId }: GrantRequest, context: Context): Promise<void> {
  const granted = await grantLease(clientOf(context), { ttl: `${ttl}ms`, id, requestId });
  context.output.result(granted, () => `${granted.id}\n`);
}

export async function revoke(
  { id, requestId, yes }: { readonly id: number; readonly requestId: string | undefined; readonly yes: boolean },
  context: Context,
): Promise<void> {
  await confirmAtTerminal({ yes }, context.output, () => revocationQuestion(id, requestId, context));
  const revoked = await revokeLease(clientOf(context), { id, requestId });
  context.output.confirmation(revoked, `ok rev=${revoked.revision} deleted=${revoked.deleted}`);
}

/** The question counts the keys of a lease that has more than this many. */
const namedKeysMax = 3;

async function revocationQuestion(id: number, requestId: string | undefined, context: Context): Promise<string> {
  const space = context.globals.space ?? "default";
  const revocation = `Revoke the lease ${id}${space === "default" ? "" : ` of the space ${space}`}`;
  const page = await showLease(clientOf(context), { id, start: "", limit: namedKeysMax }).catch((error: unknown) => {
    // A revocation needs no read permission, and a repeated request returns its result after the lease is gone.
    if (error instanceof ProaError && (error.code === "FORBIDDEN" || requestId !== undefined)) return null;
    return failAs(`revoke lease ${id}`)(error);
  });
  if (page === null) return `${revocation}, and delete its keys?`;
  const count = page.lease.key_count;
  if (count === 0) return `${revocation}, which has no keys?`;
  if (count > page.keys.length) return `${revocation}, and delete its ${count} keys?`;
  const names = page.keys.map((key) => escapeBytes(bytesOfJson("key", key) ?? new Uint8Array()));
  return `${revocation}, and delete its ${count === 1 ? "key" : "keys"} ${names.join(", ")}?`;
}

export async function ls({ limit }: { readonly limit: number | undefined }, context: Context): Promise<void> {
  const { mode } = context.output;
  const leases: LeaseInfo[] = [];
  let remaining = limit ?? Infinity;
  let page: LeasesPage;
  let next: number | null = 0;
  do {
    page = await listLeases(clientOf(context), {
      after: next,
      limit: remaining === Infinity ? null : Math.min(remaining, pageMax),
    });
    if (mode === "jsonl") out(page.leases.map(jsonLine).join(""));
    else for (const lease of page.leases) leases.push(lease);
    remaining -= page.leases.length;
    ({ next } = page);
  } while (next !== null && remaining > 0);
  const { count, revision } = page;
  if (mode === "json") out(jsonLine({ revision, count, leases, more: next !== null }));
  if (mode === "table") out(leasesText(leases));
  if (next !== null) context.output.note(`there are ${count} leases`);
}

/** The maximum page size of a node. */
const pageMax = 10_000;

const columns = [
  { title: "LEASE", align: "right" },
  { title: "TTL", align: "right" },
  { title: "LEFT", align: "right" },
  { title: "KEYS", align: "right" },
] as const;

function leasesText(leases: readonly LeaseInfo[]): string {
  if (leases.length === 0) return "";
  return table(
    columns,
    leases.map((lease) => [
      String(lease.id),
      durationText(lease.ttl_ms),
      remainingText(lease.remaining_ms),
      String(lease.key_count),
    ]),
  );
}

export async function ttl(
  { id, keys: withKeys }: { readonly id: number; readonly keys: boolean },
  context: Context,
): Promise<void> {
  const keys: Readonly<Record<string, unknown>>[] = [];
  let page: LeasePage;
  let start: Uint8Array | null = new Uint8Array();
  do {
    page = await showLease(clientOf(context), { id, start: percentEncode(start), limit: withKeys ? null : 1 });
    for (const key of page.keys) keys.push(key);
    start = page.next;
  } while (withKeys && start !== null);
  const { lease, revision } = page;
  context.output.result({ ...lease, revision, ...(withKeys && { keys }) }, () => {
    const times = `ttl=${durationText(lease.ttl_ms)} left=${remainingText(lease.remaining_ms)}`;
    const lines = withKeys ? keys.map((key) => `${escapeBytes(bytesOfJson("key", key) ?? new Uint8Array())}\n`) : [];
    return `lease ${lease.id} ${times} keys=${lease.key_count}\n${lines.join("")}`;
  });
}

/** The remaining time in seconds, as text. */
function remainingText(remainingMs: number): string {
  return `${(remainingMs / 1000).toFixed(1)}s`;
}
