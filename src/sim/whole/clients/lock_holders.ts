/** Clients that compete for one lock, through the library or through the etcd API. */
import { type Session, errorOfCall } from "./session.ts";
import type { Host } from "../../world/host.ts";
import { waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LockRequest,
  LockResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
} from "../../../protocols/etcd/proto/cluster_messages.ts";
import { LeaseValidity } from "../../../client/leases/validity.ts";

interface Holder {
  readonly name: string;
  /** Until when the client may rely on the lock. */
  readonly heldUntil: () => number;
}

const lease = "/etcdserverpb.Lease";

export class LockContest {
  private readonly holders = new Set<Holder>();
  private lastToken = 0;

  constructor(private readonly kind: "library" | "etcd") {}

  async compete(session: Session, isOver: () => boolean): Promise<void> {
    const { cluster, random } = session;
    while (!isOver()) {
      const holding =
        this.kind === "library" ? this.holdByLibrary(session) : this.holdByEtcd(session, cluster.pickNode(random));
      await session.onError(await holding.then(() => null, errorOfCall));
      await cluster.sleep(waitMs(random, 300));
    }
  }

  private async holdByLibrary(session: Session): Promise<void> {
    const { name, random, library } = session;
    const lock = await library.lock("l", { ttlMs: random.integer(1000, 2500), timeoutMs: 4000 });
    if (lock.heldUntil > session.cluster.timeline.now) {
      check(
        lock.token > this.lastToken,
        "U6",
        () => `${name} got the token ${lock.token} after ${this.lastToken} (U6)`,
      );
      this.lastToken = lock.token;
    }
    await this.hold(session, { name, heldUntil: () => lock.heldUntil });
    await lock.release();
  }

  private async holdByEtcd(session: Session, host: Host): Promise<void> {
    const { name, cluster, identity, space } = session;
    const { timeline } = cluster;
    const sentAt = timeline.now;
    const { ID, TTL } = await session.etcd(host, [`${lease}/LeaseGrant`, LeaseGrantRequest, LeaseGrantResponse], {
      TTL: 2,
    });
    const validity = new LeaseValidity({ ttlMs: 1000 * TTL, sentAt });
    let isReleased = false;
    const renew = async (): Promise<void> => {
      const request = {
        description: "etcd renewal",
        identity,
        space,
        node: host.id,
        need: { access: "write", key: "l" },
      } as const;
      const renewedAt = timeline.now;
      await cluster.calls.run(request, async () => {
        const response = await session.etcd(
          host,
          [`${lease}/LeaseKeepAlive`, LeaseKeepAliveRequest, LeaseKeepAliveResponse],
          { ID },
        );
        if (response.TTL > 0) validity.confirm(renewedAt);
      });
    };
    const keepAlive = async (): Promise<void> => {
      for (await cluster.sleep(600); !isReleased; await cluster.sleep(600)) await renew();
    };
    cluster.spawn(keepAlive());
    try {
      await session.etcd(host, ["/v3lockpb.Lock/Lock", LockRequest, LockResponse], {
        name: Buffer.from("l"),
        lease: ID,
      });
      await this.hold(session, { name, heldUntil: () => validity.expiresAt });
    } finally {
      isReleased = true;
    }
    await session.etcd(host, [`${lease}/LeaseRevoke`, LeaseRevokeRequest, LeaseRevokeResponse], { ID });
  }

  private async hold({ cluster, random }: Session, holder: Holder): Promise<void> {
    const { now } = cluster.timeline;
    if (holder.heldUntil() <= now) return;
    const other = [...this.holders].find(({ heldUntil }) => heldUntil() > now);
    check(other === undefined, "U6", () => `${holder.name} got the lock while ${other?.name} holds it (U6)`);
    cluster.trace.note(6, () => `${holder.name} holds the lock`);
    this.holders.add(holder);
    await cluster.sleep(waitMs(random, 800));
    this.holders.delete(holder);
  }
}
