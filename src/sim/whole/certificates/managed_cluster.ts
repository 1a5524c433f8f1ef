/** A simulated cluster with its own CA. Each machine has a directory `pki` that survives its crashes. */
import { Client } from "../../../client/client.ts";
import { ProaError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ClientMaterial } from "../../../net/tls/credentials.ts";
import { certificateLifetimeMsDefault } from "../../../net/tls/member_certificate.ts";
import { type Entry, type Membership, membersOf, type NodeId } from "../../../raft/mod.ts";
import type { Platform } from "../../../runtime/platform.ts";
import { PkiDirectory, type PkiPorts } from "../../../server/managed/pki_directory.ts";
import type { Store } from "../../../store/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import type { WatchedGroup } from "../../checks/watched_groups.ts";
import { pick, streamOf } from "../../run/random_draws.ts";
import type { Host } from "../../world/host.ts";
import { serverOf } from "../../world/incarnation.ts";
import { otherSpace } from "../checks/ledger.ts";
import { Session, type SessionOptions } from "../clients/session.ts";
import { WholeCluster } from "../world/whole_cluster.ts";
import { SimCryptography } from "./cryptography.ts";
import { SimNodeTls } from "./node_tls.ts";

export class ManagedCluster extends WholeCluster {
  readonly cryptography = new SimCryptography(() => this.wallTime());
  /** With the short lifetime, renewals overlap with rotations. */
  readonly certLifetime = pick(streamOf(this.plan.seed, "certificate lifetime"), [8000, certificateLifetimeMsDefault]);
  /** The space in which clients and intruders use keys. */
  readonly space = this.plan.seed % 2 === 1 ? otherSpace : defaultSpace;
  /** Called when the first node has applied an entry of `default`. */
  readonly entryListeners = new Set<(store: Store) => void>();
  /** Called before a running node changes a file. The change fails if one of them returns false. */
  readonly writeGuards = new Set<(host: Host) => boolean>();
  /** The machines that stay down for now. */
  readonly switchedOff = new Set<Host>();
  private readonly directories = new Map<Host, PkiDirectory>();
  private readonly tls = new Map<NodeId, SimNodeTls>();

  /** The committed configuration. */
  get membership(): Membership {
    return this.safety.configurations.current.membership;
  }

  get members(): readonly Host[] {
    return this.hosts.filter(({ id }) => membersOf(this.membership).includes(id));
  }

  pkiOf(host: Host): PkiDirectory {
    const { cryptography } = this;
    const wallTime = (): number => this.wallTime();
    const pki =
      this.directories.get(host) ?? new PkiDirectory("", { files: this.newFiles(host), cryptography, wallTime });
    this.directories.set(host, pki);
    return pki;
  }

  /** Null unless the node has opened its ports. */
  tlsOf(id: NodeId): SimNodeTls | null {
    return this.wholeNodeOf(this.host(id))?.service ? (this.tls.get(id) ?? null) : null;
  }

  /** A client machine that calls `material` for each new connection. */
  newSession(name: string, material: () => ClientMaterial, options: Partial<SessionOptions> = {}): Session {
    const session = new Session(this, name, { user: null, space: defaultSpace, timeoutMs: 2000, ...options });
    session.machine.process.material = material;
    return session;
  }

  /** A library client whose calls on keys all go to `host`, even after it has learned of the leader. */
  connect({ machine, options: { token, timeoutMs } }: Session, host: Host, space = this.space): Client {
    const credentials = token === undefined ? {} : { credentials: { token } };
    const { service } = serverOf(host.id);
    const platform: Platform = {
      ...machine.platform,
      openWebSocket: (_endpoint, path, options) => machine.platform.openWebSocket(service, path, options),
    };
    const client = new Client({ endpoints: [service], timeoutMs, space, ...credentials }, platform);
    this.sockets.disposals.add(() => client.close());
    return client;
  }

  override newSecurity(host: Host, logger: Logger): SimNodeTls {
    const tls = new SimNodeTls(this, host, this.pkiOf(host), logger);
    this.tls.set(host.id, tls);
    return tls;
  }

  override restart(host: Host): void {
    if (!this.switchedOff.has(host)) super.restart(host);
  }

  override onApplied(watched: WatchedGroup, entry: Entry, store: Store): void {
    const isNew = watched.group === 0 && entry.index > this.ledger.appliedIndex;
    super.onApplied(watched, entry, store);
    if (isNew) for (const listener of this.entryListeners) listener(store);
  }

  /** Each file is replaced atomically and durably (rule P10), but a failure may separate two files of one write. */
  private newFiles(host: Host): PkiPorts["files"] {
    const texts = new Map<string, string>();
    const change = (path: string, text: string | undefined): void => {
      if (texts.get(path) === text) return;
      const fails = this.tlsOf(host.id) !== null && [...this.writeGuards].some((permits) => !permits(host));
      this.trace.note(path.length, () => `n${host.id} ${fails ? "fails to change" : "changes"} ${path}`);
      if (fails) throw new ProaError("DISK_FAILED", `Cannot write ${path}: the disk is full`);
      if (text === undefined) texts.delete(path);
      else texts.set(path, text);
    };
    return {
      exists: (path) => texts.has(path),
      read: (path) => texts.get(path) ?? null,
      write: (files) => Object.entries(files).forEach(([path, text]) => change(path, text)),
      remove: (path) => change(path, undefined),
    };
  }
}
