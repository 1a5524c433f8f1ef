/** The administration client: members, spaces, users, roles, settings, backups, join tokens and the CA. */
import type { Json, ResponseBody, RouteInput } from "../api/types.ts";
import type { HttpClient } from "./http/client.ts";
import type { NodeReport } from "../api/node_status.ts";
import { ProaError } from "../lib/errors.ts";
import type { RouteName } from "../api/routes.ts";
import { isSpacePath } from "../api/space_path.ts";
import { type CallKind, type OptionCheck, optionCheckOf } from "./options.ts";
import type * as BackupDownload from "./backup_download.ts";
import type { CallOptions } from "./calls.ts";
import { closedError } from "./call_errors.ts";
import { anySignal } from "../lib/async/signals.ts";
import { throwIfAborted, unlessAborted } from "../lib/async/sleep.ts";
import { outcomeError } from "./outcomes.ts";
import { servicePortOffset } from "../api/server_list.ts";
import { type Platform, randomHex, systemPlatform } from "../runtime/platform.ts";
import { removalNeedsUpgradeError } from "../api/space_removal.ts";
import { defaultSpace, featureLevels, supportedLevel } from "../wire/mod.ts";
import { unknownFieldError } from "./arguments.ts";

/** A member's id, name, host or address. */
export type MemberReference = number | string;

/** The options of a membership change. */
export interface MemberChangeOptions extends CallOptions {
  /** Runs the checks and returns the result, but changes nothing. */
  readonly dryRun?: boolean | undefined;
}

/** The options of the removal of a space. */
export interface SpaceRemovalOptions extends CallOptions {
  /** Removes the space even without a quorum of its voters. Writes that those voters still accept are lost. */
  readonly force?: boolean | undefined;
}

/** The members that replicate a space. */
export type SpaceVoters = {
  /** The voters of the space. With null, the space follows the voters of the cluster. */
  readonly voters?: readonly MemberReference[] | null | undefined;
};

/** How long each further request waits for a scrub or an erasure. */
const fileTaskWaitMs = 5000;

/**
 * Administers the cluster, as `client.admin`. Bodies and results are the JSON of docs/reference/http.md. Most calls
 * need the role root.
 */
export class Admin {
  /**
   * Use `Client.admin`. `clientFor` returns a client whose deadline starts now, and which stops at `signal`. The client for
   * a backup has a space only if the program has named one.
   */
  constructor(
    private readonly clientFor: (options: CallOptions, purpose?: "backup") => HttpClient,
    private readonly closing?: AbortSignal,
    private readonly platform: Platform = systemPlatform,
    private readonly checkOptions: OptionCheck = optionCheckOf({}),
  ) {}

  /** The status of the first node that responds. */
  status(options?: CallOptions): Promise<NodeReport> {
    return this.call("GET /api/status", {}, "ask the node for its status", options);
  }

  /** Lists the members of the cluster. */
  members(options?: CallOptions): Promise<Json<"members">> {
    return this.call("GET /v1/members", {}, "show the members", options);
  }

  /**
   * Adds a non-voting member. Its service port is by default the peer port + 1000. Start it with `join`, and then
   * {@link promote} it.
   */
  async addLearner(
    learner: { readonly id: number; readonly replicate: string; readonly service?: string },
    options: MemberChangeOptions = {},
  ): Promise<Json<"memberChangeResult">> {
    this.checkOptions("argument", learner, "learner");
    const { id, replicate, service } = learner;
    const add = {
      id,
      replicate,
      service: service ?? replicate.replace(/\d+$/, (port) => String(Number(port) + servicePortOffset)),
    };
    return this.changeMembers({ add }, `add node ${add.id}`, options);
  }

  /** Waits until a learner has caught up, and makes it a voter. */
  async promote(member: MemberReference, options: MemberChangeOptions = {}): Promise<Json<"memberChangeResult">> {
    const promote = await this.idOf(member, options);
    return this.changeMembers({ promote }, `promote node ${promote}`, options);
  }

  /** Removes a member. Its id can never be used again. */
  async removeMember(member: MemberReference, options: MemberChangeOptions = {}): Promise<Json<"memberChangeResult">> {
    const remove = await this.idOf(member, options);
    return this.changeMembers({ remove }, `remove node ${remove}`, options);
  }

  /** Replaces the voters in one change. Voters that are not listed are removed. */
  async setVoters(
    members: readonly MemberReference[],
    options: MemberChangeOptions = {},
  ): Promise<Json<"memberChangeResult">> {
    const set = await this.idsOf(members, options);
    return this.changeMembers({ set }, `set the voters ${set.join()}`, options);
  }

  /** Transfers the leadership of the client's space, by default to the most up-to-date voter. */
  async transferLeadership(member?: MemberReference, options?: CallOptions): Promise<Json<"transferResult">> {
    const to = member === undefined ? undefined : await this.idOf(member, options);
    const operationName = `transfer leadership${to === undefined ? "" : ` to node ${to}`}`;
    return this.call("POST /v1/leader/transfer", { body: { to } }, operationName, options);
  }

  /** Raises the feature level, by default to that of this library. Builds of a lower level can no longer run in the cluster. */
  raiseLevel(level: number = supportedLevel, options?: CallOptions): Promise<Json<"levelResult">> {
    return this.call("POST /v1/level", { body: { level } }, "raise the feature level", options);
  }

  /** The id of a member. Throws USAGE if a name or host matches no member, or several. */
  async idOf(member: MemberReference, options?: CallOptions): Promise<number> {
    return typeof member === "number" ? member : memberIdOf(member, (await this.members(limitsOf(options))).servers);
  }

  /** The ids of several members, in ascending order. Throws USAGE if the list names a member twice. */
  async idsOf(members: readonly MemberReference[], options?: CallOptions): Promise<readonly number[]> {
    return memberIdsOf(
      members,
      members.some((member) => typeof member === "string") ? (await this.members(limitsOf(options))).servers : [],
    );
  }

  /** Lists the spaces. */
  spaces(options?: CallOptions): Promise<Json<"spaces">> {
    return this.call("GET /v1/spaces", {}, "list spaces", options);
  }

  /** Describes one space. */
  space(name: string, options?: CallOptions): Promise<Json<"space">> {
    return this.call("GET /v1/spaces/{space}", { name }, `show the space ${name}`, options);
  }

  /** Creates the space `space.name`. Without `voters`, or with null, the space follows the voters of the cluster. */
  async createSpace(
    space: Omit<Json<"newSpace">, "voters"> & SpaceVoters,
    options?: CallOptions,
  ): Promise<Json<"space">> {
    const body = { ...space, voters: space.voters && (await this.idsOf(space.voters, options)) };
    return this.call("POST /v1/spaces", { body }, `create the space ${space.name}`, options);
  }

  /**
   * Changes the `voters` or the `quota_bytes` of a space. A quota of 0 means no limit. Rejects with OUTCOME_UNKNOWN if the
   * space has not moved within the timeout, unless `wait` is false.
   */
  async changeSpace(
    name: string,
    change: Omit<Json<"spaceChange">, "voters"> & SpaceVoters,
    options?: CallOptions,
  ): Promise<Json<"spaceChangeResult">> {
    const body = { ...change, voters: change.voters && (await this.idsOf(change.voters, options)) };
    return this.call("PATCH /v1/spaces/{space}", { name, body }, `change the space ${name}`, options);
  }

  /**
   * Removes a space and all of its data. Rejects with MEMBERSHIP_REFUSED if the space has no quorum, unless `force` is set.
   * The result may then list nodes in `unconfirmed`, for which the name stays reserved.
   */
  async removeSpace(name: string, options: SpaceRemovalOptions = {}): Promise<Json<"spaceRemoveResult">> {
    const [route, action] = ["DELETE /v1/spaces/{space}", `remove the space ${name}`] as const;
    this.checkOptions("spaceRemoval", options, "admin");
    const force = (options as SpaceRemovalOptions | null)?.force ?? false;
    try {
      return await this.call(route, { name, query: { force } }, action, options);
    } catch (error) {
      // Compatibility (0.7.0): such a node forces every removal, and rejects the parameter whatever its value.
      if (!(error instanceof ProaError) || error.code !== "INVALID_REQUEST" || name === defaultSpace) throw error;
      const { level } = await this.status(limitsOf(options)).catch(() => ({ level: undefined }));
      if (level === undefined || level.agreed >= featureLevels.seals) throw error;
      if (force) return this.call(route, { name, query: {} }, action, options);
      throw removalNeedsUpgradeError(name);
    }
  }

  /** Returns whether authentication is enabled, and the user and roles of this client. */
  auth(options?: CallOptions): Promise<Json<"authStatus">> {
    return this.call("GET /v1/auth", {}, "show the authentication status", options);
  }

  /** Enables or disables authentication. */
  setAuth(enabled: boolean, options?: CallOptions): Promise<Json<"authEnabled">> {
    return this.call("POST /v1/auth", { body: { enabled } }, `${enabled ? "enable" : "disable"} users`, options);
  }

  /** Exchanges a password for an access token. */
  signIn(body: Json<"signIn">, options?: CallOptions): Promise<Json<"token">> {
    return this.call("POST /v1/auth/token", { body }, `sign in ${body.user}`, options);
  }

  /** Lists the users. */
  users(options?: CallOptions): Promise<Json<"users">> {
    return this.call("GET /v1/users", {}, "list users", options);
  }

  /** Describes one user. */
  user(name: string, options?: CallOptions): Promise<Json<"user">> {
    return this.call("GET /v1/users/{name}", { name }, `show user ${name}`, options);
  }

  /** Adds a user with a `name`, a `password` (null for none) and optional `roles`. */
  addUser(body: Json<"newUser">, options?: CallOptions): Promise<Json<"user">> {
    return this.call("POST /v1/users", { body }, `add user ${body.name}`, options);
  }

  /** Sets the `password` of a user, and grants or revokes roles (`grant`, `revoke`). */
  changeUser(name: string, body: Json<"userChange">, options?: CallOptions): Promise<Json<"user">> {
    return this.call("PATCH /v1/users/{name}", { name, body }, `change user ${name}`, options);
  }

  /** Removes a user. */
  removeUser(name: string, options?: CallOptions): Promise<Json<"removeResult">> {
    return this.call("DELETE /v1/users/{name}", { name }, `delete user ${name}`, options);
  }

  /** Lists the roles. */
  roles(options?: CallOptions): Promise<Json<"roles">> {
    return this.call("GET /v1/roles", {}, "list roles", options);
  }

  /** Describes one role and its permissions. */
  role(name: string, options?: CallOptions): Promise<Json<"role">> {
    return this.call("GET /v1/roles/{name}", { name }, `show role ${name}`, options);
  }

  /** Adds a role with a `name` and optional `rights`. A permission without a `space` is for `default`, in every client. */
  async addRole(body: Json<"newRole">, options?: CallOptions): Promise<Json<"role">> {
    rejectSpaceOption(body.rights ?? [], options);
    return this.call("POST /v1/roles", { body }, `add role ${body.name}`, options);
  }

  /** Grants or revokes permissions of a role (`grant`, `revoke`). */
  async changeRole(name: string, body: Json<"roleChange">, options?: CallOptions): Promise<Json<"role">> {
    rejectSpaceOption([body.grant ?? [], body.revoke ?? []].flat(), options);
    return this.call("PATCH /v1/roles/{name}", { name, body }, `change role ${name}`, options);
  }

  /** Removes a role. */
  removeRole(name: string, options?: CallOptions): Promise<Json<"removeResult">> {
    return this.call("DELETE /v1/roles/{name}", { name }, `delete role ${name}`, options);
  }

  /** The settings of the client's space. Those of `default` include the backup schedule. */
  settings(options?: CallOptions): Promise<Json<"settings">> {
    return this.call("GET /v1/settings", {}, "read the settings", options);
  }

  /** Changes the settings that `body` names, and returns all settings after the change. */
  changeSettings(body: Json<"settingsChange">, options?: CallOptions): Promise<Json<"settings">> {
    return this.call("PATCH /v1/settings", { body }, "change settings", options);
  }

  /**
   * Discards the history of the client's space before `revision`, by default before the current revision. An explicit
   * revision is rejected with COMPACTED if it is already compacted, and with FUTURE_REVISION if it does not exist yet.
   */
  async compact(revision?: number, options?: CallOptions): Promise<Json<"compactResult">> {
    const repeatsRevision =
      revision !== undefined && (options as { revision?: unknown } | undefined)?.revision === revision;
    if (!repeatsRevision) this.checkOptions("compact", options ?? {}, "admin");
    const operationName = "compact the history";
    if (revision !== undefined) return this.call("POST /v1/compact", { body: { revision } }, operationName, options);
    // The status of a node may be behind, so the current revision comes from a linearizable read.
    const query = { limit: 1, keys_only: true };
    const listing = this.call("GET /v1/kv", { query }, operationName, options);
    const { revision: current } = await listing.catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "FORBIDDEN") throw error;
      return { revision: 1 }; // discards nothing; the denial of the compaction names the permission that it needs
    });
    return this.compact(current, options).catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
      const compacted = error.revision ?? current;
      return { revision: compacted, compacted_revision: compacted };
    });
  }

  /**
   * Removes the compacted versions of the client's space from the files of all its members, and evicts its stored
   * responses. That includes the kept deployments up to `revision`, by default up to the compacted revision. Call
   * {@link compact} first. Resolves when every node is done or has failed, or after `timeoutMs`.
   */
  erase({ revision, ...options }: CallOptions & { readonly revision?: number | undefined } = {}): Promise<
    Json<"fileTaskResult">
  > {
    return this.runFileTask("POST /v1/erase", "erase the deleted data", options, { revision });
  }

  /** Makes every node verify and repair its files now. Resolves like {@link erase}. */
  scrub(options?: CallOptions): Promise<Json<"fileTaskResult">> {
    return this.runFileTask("POST /v1/scrub", "scrub the nodes", options);
  }

  /** The backup schedule and the result of its last run. */
  backupStatus(options?: CallOptions): Promise<Json<"backupStatus">> {
    return this.call("GET /v1/backup", {}, "show the backups", options);
  }

  /**
   * Passes a backup of the whole cluster to `write`. A client that was given the option `space`, other than `default`,
   * saves only that space. The file is encrypted if the cluster has `backup_recipients`. The timeout covers the start of the transfer, and each pause in
   * it may last 10 seconds longer. Rejects if the file is truncated. If the call rejects, discard the bytes.
   */
  async saveBackup(
    write: (bytes: Uint8Array) => unknown,
    options: CallOptions = {},
  ): Promise<{ readonly missing: readonly string[] }> {
    this.checkOptions("saveBackup", options);
    const { downloadBackup } = await loadBackupDownload();
    const missing = await this.send(options, (limits) =>
      downloadBackup(
        () => this.clientFor(limits, "backup"),
        (bytes) => unlessAborted(Promise.resolve(write(bytes)), limits.signal),
      ),
    );
    return { missing };
  }

  /** Lists the join tokens, without their secrets. */
  joinTokens(options?: CallOptions): Promise<Json<"joinTokens">> {
    return this.call("GET /v1/join/tokens", {}, "list join tokens", options);
  }

  /** Creates a join token, with which a new node can join the cluster. `ttl_ms` sets its lifetime. */
  createJoinToken(body: Json<"joinTokenRequest"> = {}, options?: CallOptions): Promise<Json<"newJoinToken">> {
    return this.call("POST /v1/join/tokens", { body }, "create a join token", options);
  }

  /** Revokes the join token with this id. */
  revokeJoinToken(id: string, options?: CallOptions): Promise<Json<"revokedJoinToken">> {
    return this.call("DELETE /v1/join/tokens/{name}", { name: id }, "revoke the join token", options);
  }

  /** The CA of a cluster that was created with `--init`, and the state of its rotation. */
  ca(options?: CallOptions): Promise<Json<"caStatus">> {
    return this.call("GET /v1/ca", {}, "show the CA", options);
  }

  /** Starts a rotation, which the cluster completes by itself. Follow it with {@link ca}. */
  rotateCa(body: Json<"caRotation">, options?: CallOptions): Promise<Json<"caStatus">> {
    return this.call("POST /v1/ca/rotation", { body }, "rotate the CA", options);
  }

  /** The client certificates that were added or revoked. The cluster does not know those that were signed offline. */
  certificates(options?: CallOptions): Promise<Json<"clientCertificates">> {
    return this.call("GET /v1/certificates", {}, "list certificates", options);
  }

  /** Adds a certificate to {@link certificates}. It is also valid without that. */
  addCertificate(body: Json<"newCertificate">, options?: CallOptions): Promise<Json<"clientCertificate">> {
    return this.call("POST /v1/certificates", { body }, "add the certificate", options);
  }

  /** Issues a client certificate for a public key, and adds it to {@link certificates}. Needs the cluster's own CA. */
  issueCertificate(body: Json<"certificateRequest">, options?: CallOptions): Promise<Json<"issuedCertificate">> {
    return this.call("POST /v1/certificates/issued", { body }, "issue the certificate", options);
  }

  /**
   * Returns the cluster's CAs and members, and renews the certificate of this connection if it is due. It writes no file.
   * After storing a new certificate, call it again with that certificate, so that a rotation of the CA stops waiting.
   */
  updateContext(body: Json<"contextRequest">, options?: CallOptions): Promise<Json<"clientContext">> {
    return this.call("POST /v1/context", { body }, "update the context", options);
  }

  /** Revokes a client certificate permanently, with all earlier and later certificates of its key. */
  revokeCertificate(body: Json<"certificateRevocation">, options?: CallOptions): Promise<Json<"revokedCertificate">> {
    return this.call("POST /v1/certificates/revocations", { body }, "revoke the certificate", options);
  }

  private changeMembers(
    change: RouteInput<"POST /v1/members">["body"],
    operationName: string,
    options: MemberChangeOptions,
  ): Promise<Json<"memberChangeResult">> {
    return this.call("POST /v1/members", { body: { ...change, plan: options.dryRun } }, operationName, options);
  }

  private async runFileTask(
    route: "POST /v1/erase" | "POST /v1/scrub",
    operationName: string,
    options: CallOptions = {},
    task: { readonly revision?: number | undefined } = {},
  ): Promise<Json<"fileTaskResult">> {
    const { clock } = this.platform;
    const body = { ...task, id: randomHex(this.platform, 12) };
    const deadline = clock.now() + (options.timeoutMs ?? Infinity);
    for (let limits = options; ; limits = { ...options, timeoutMs: Math.min(deadline - clock.now(), fileTaskWaitMs) }) {
      const result = await this.call(route, { body }, operationName, limits);
      if (result.nodes.every(({ state }) => state !== "running") || deadline - clock.now() < fileTaskWaitMs / 5)
        return result;
    }
  }

  private async call<R extends RouteName>(
    route: R,
    input: RouteInput<R>,
    operationName: string,
    options: CallOptions = {},
  ): Promise<ResponseBody<R>> {
    this.checkOptions(callKindOf(route), options, "admin");
    return this.send(options, (limits) => this.clientFor(limits).call(route, input, operationName));
  }

  private send<T>({ timeoutMs, signal }: CallOptions, work: (limits: CallOptions) => Promise<T>): Promise<T> {
    const limits = { signal, closing: this.closing, operationName: "administer the cluster" };
    return runOverHttp(limits, (stopped) => work({ timeoutMs, signal: stopped }));
  }
}

const specialKinds: Partial<Record<RouteName, CallKind>> = {
  "POST /v1/members": "memberChange",
  "DELETE /v1/spaces/{space}": "spaceRemoval",
  "POST /v1/auth/token": "signIn",
  "POST /v1/join/tokens": "joinToken",
};

/** The option `space` would be ignored, because a permission that names no space is for `default`. */
function rejectSpaceOption(rights: readonly object[], options: CallOptions = {}): void {
  const hasDefault = Array.isArray(rights) && rights.some((right?: { space?: unknown }) => right?.space === undefined);
  const space = (options as { space?: unknown } | null)?.space;
  if (hasDefault && typeof space === "string" && space !== "default")
    throw unknownFieldError("admin options", "space", "name the space in each permission");
}

function callKindOf(route: RouteName): CallKind {
  const [method, path = ""] = route.split(" ");
  if (method === "GET") return isSpacePath(path) ? "read" : "clusterRead";
  return specialKinds[route] ?? (isSpacePath(path) ? "spaceWrite" : "clusterWrite");
}

let backupDownload: Promise<typeof BackupDownload> | null = null;

/** Loads `node:crypto` only on demand. An import takes real time, so the simulator calls this before a run. */
export function loadBackupDownload(): Promise<typeof BackupDownload> {
  return (backupDownload ??= import("./backup_download.ts"));
}

/** Runs HTTP requests, which `stopped` must end. Rejects as all calls of the library do. */
export async function runOverHttp<T>(
  call: CallOptions & { readonly closing: AbortSignal | undefined; readonly operationName: string },
  work: (stopped: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal: stopped, unlink } = anySignal(call.signal, call.closing);
  try {
    stopped.throwIfAborted();
    return await work(stopped);
  } catch (error) {
    if (stopped.aborted && error instanceof ProaError && error.applied === "unknown") {
      const why = call.signal?.aborted === true ? "it was aborted" : "the client was closed";
      throw outcomeError(error.with({ tried: [why] }));
    }
    if (stopped.aborted) {
      throwIfAborted(call.signal);
      throw outcomeError(closedError(call.operationName));
    }
    throw error instanceof ProaError ? outcomeError(error) : error;
  } finally {
    unlink();
  }
}

/** The options of a lookup that precedes a change. */
function limitsOf({ timeoutMs, signal }: CallOptions = {}): CallOptions {
  return { timeoutMs, signal };
}

type Member = Json<"members">["servers"][number];

/**
 * The id of the member that `reference` names: by its id, by the name that it was started with, or else by an address,
 * a host, or the first label of a host name. Throws USAGE unless exactly one member matches.
 */
function memberIdOf(reference: number | string, members: readonly Member[]): number {
  if (typeof reference === "number" || /^\d+$/.test(reference)) return Number(reference);
  if (typeof reference !== "string") throw new ProaError("USAGE", "A member must be an id, a name or a host");
  const wanted = reference.toLowerCase().replace(/^\w+:\/\/|\/$/g, "");
  const named = members.filter(({ name }) => name?.toLowerCase() === wanted);
  const matches = named.length > 0 ? named : members.filter((member) => addressesOf(member).includes(wanted));
  const [match] = matches;
  if (match !== undefined && matches.length === 1) return match.id;
  const list = (match === undefined ? members : matches).map(
    ({ id, name, replicate }) => `${id} (${name ?? replicate})`,
  );
  const problem = match === undefined ? "matches no member" : "matches several members";
  throw new ProaError("USAGE", `The name or address ${problem}`, {
    hint: `use one of ${list.join(", ")}`,
  });
}

/** The same for a list, in ascending order. Throws USAGE if it names a member twice. */
function memberIdsOf(references: readonly (number | string)[], members: readonly Member[]): readonly number[] {
  const ids = references.map((reference) => memberIdOf(reference, members)).sort((a, b) => a - b);
  if (new Set(ids).size === ids.length) return ids;
  throw new ProaError("USAGE", `The list ${references.join()} names a member twice`);
}

function addressesOf({ replicate, service }: Member): readonly string[] {
  return [replicate, service].flatMap((text) => {
    const address = text.toLowerCase();
    const host = address.replace(/:\d+$/, "");
    return [address, host, host.replace(/^\[|\]$/g, ""), host.replace(/\..*/, "")];
  });
}
