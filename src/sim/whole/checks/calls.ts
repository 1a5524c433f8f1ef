/**
 * Checks each call as its client sees it, against the ledger. A write carries a unique marker, so its effect can be
 * recognized. Revisions give the order of linearization, so no search is needed.
 */
import type { Ledger, KeyChange } from "./ledger.ts";
import type { Trace } from "../../run/trace.ts";
import type { Rules } from "../../../auth/rules.ts";
import type { RequestCounters } from "../../workload/clients.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { ProaError } from "../../../lib/errors.ts";
import { check } from "../../run/violation.ts";

/** Who makes a call. */
export interface Identity {
  /** Null: no credentials. */
  readonly user: string | null;
  /** For a token: the policies that may have signed it. */
  readonly signers?: readonly Rules[];
}

export type Need = { readonly access: "root" } | { readonly access: "read" | "write"; readonly key: string };

export interface CallRequest {
  readonly description: string;
  readonly identity: Identity;
  readonly space: string;
  readonly need: Need;
  /** The node that gets the call, if the client does not choose one itself. */
  readonly node?: number | undefined;
  /** For a stale read: what the node must have applied before it may respond. */
  readonly floors?: Floors | undefined;
}

export interface Floors {
  readonly revision: number;
  /** An index of {@link Ledger.policies}. */
  readonly policy: number;
}

export interface ClientCall extends CallRequest {
  readonly marker: string;
  readonly floors: Floors;
  isRefused: boolean;
  hasEffect: boolean;
}

export class CallChecker {
  readonly counters: RequestCounters = { applied: 0, answered: 0, refused: 0, unknown: 0 };
  readonly pending = new Set<ClientCall>();
  /** The newest policy that revoked something and was acknowledged. Only such a policy binds the other spaces. */
  revokedFloor = 0;
  private readonly calls = new Map<string, ClientCall>();

  constructor(
    private readonly ledger: Ledger,
    private readonly trace: Trace,
  ) {
    ledger.onEffect = (marker) => this.onEffect(marker);
  }

  floorsOf(space: string): Floors {
    const policy = space === defaultSpace ? this.ledger.policies.length - 1 : this.revokedFloor;
    return { revision: this.ledger.of(space).floor, policy };
  }

  /** Runs a call, whose `send` checks the result. Returns its error, or null if it succeeded. */
  async run(request: CallRequest, send: (call: ClientCall) => Promise<unknown>): Promise<ProaError | null> {
    const floors = request.floors ?? this.floorsOf(request.space);
    const call = { ...request, floors, marker: `m${this.calls.size}`, isRefused: false, hasEffect: false };
    this.calls.set(call.marker, call);
    this.pending.add(call);
    this.trace.note(this.calls.size, () => `${nameOf(call)} begins`);
    try {
      await send(call);
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      this.trace.note(error.code.length, () => `${nameOf(call)} fails: ${error.code} ${error.message}`);
      check(
        error.code !== "INTERNAL",
        "U10",
        () => `${nameOf(call)} failed with an internal error: ${error.message} (U10)`,
      );
      if (error.applied === "no") this.refuse(call);
      this.counters[error.applied === "no" ? "refused" : "unknown"]++;
      return error;
    } finally {
      this.pending.delete(call);
    }
    this.trace.note(1, () => `${nameOf(call)} succeeds`);
    this.counters[call.hasEffect ? "applied" : "answered"]++;
    this.checkAllowed(call, floors.policy, () => `${nameOf(call)} succeeded`);
    return null;
  }

  /** The client was told that the call has no effect. */
  refuse(call: ClientCall): void {
    call.isRefused = true;
    check(!call.hasEffect, "U3", () => `${nameOf(call)} was refused, but has taken effect (U3)`);
  }

  /** The call wrote `value`, or deleted the key, at `revision`. */
  onWritten(call: ClientCall, key: string, value: string | null, revision: number): void {
    const version = this.ledger.of(call.space).versionAt(key, revision);
    const isTrue = version?.revision === revision && version.value === value && revision > call.floors.revision;
    check(isTrue, "U1", () => `${nameOf(call)} reported a write at revision ${revision} that it did not make (U1)`);
    this.observe(call, revision);
  }

  /** The call saw the key in a state for which `matches` holds. */
  onRead(call: ClientCall, key: string, seen: string, matches: (version: KeyChange | undefined) => boolean): void {
    const revision = this.ledger.of(call.space).find(key, call.floors.revision, matches);
    check(
      revision !== null,
      "U1",
      () => `${nameOf(call)} saw ${seen}, which was not true at any time during the call (U1)`,
    );
    this.observe(call, revision);
  }

  onListed(call: ClientCall, prefix: string, contents: string, revision: number): void {
    const ledger = this.ledger.of(call.space);
    const isTrue =
      revision >= call.floors.revision &&
      revision <= ledger.revision &&
      ledger.contentsAt(prefix, revision) === contents;
    check(
      isTrue,
      "U1",
      () => `${nameOf(call)} listed "${contents}" at revision ${revision}, which is wrong or too old (U1)`,
    );
    this.observe(call, revision);
  }

  /** Some policy from `floor` on must allow the request. */
  checkAllowed({ identity, space, need }: Omit<CallRequest, "description">, floor: number, what: () => string): void {
    const isAllowed = this.ledger.policies.slice(floor).some((policy) => allows(policy, identity, space, need));
    check(isAllowed, "U4", () => `${what()}, although every policy in force forbids it (U4)`);
  }

  private observe({ space }: ClientCall, revision: number): void {
    const ledger = this.ledger.of(space);
    ledger.floor = Math.max(ledger.floor, revision);
  }

  private onEffect(marker: string): number {
    const call = this.calls.get(marker);
    if (call === undefined) return 0;
    check(!call.hasEffect, "U2", () => `${nameOf(call)} took effect twice (U2)`);
    check(!call.isRefused, "U3", () => `${nameOf(call)} took effect after it was refused (U3)`);
    call.hasEffect = true;
    this.checkAllowed(call, call.floors.policy, () => `${nameOf(call)} took effect`);
    return call.floors.policy;
  }
}

export function nameOf({ marker, description, identity, space, node }: ClientCall): string {
  return `${marker} (${description} as ${identity.user ?? "nobody"} in ${space}${node === undefined ? "" : ` at n${node}`})`;
}

function allows(policy: Rules, { user: name, signers }: Identity, space: string, need: Need): boolean {
  if (!policy.enabled) return true;
  const user = policy.users.get(name ?? "");
  if (user === undefined || signers?.every(({ secret }) => Buffer.compare(secret, policy.secret) !== 0) === true)
    return false;
  const rights = policy.rightsOf(user, space);
  if (need.access === "root") return rights.isRoot;
  return need.access === "read" ? rights.mayReadKey(Buffer.from(need.key)) : rights.mayWriteKey(Buffer.from(need.key));
}
