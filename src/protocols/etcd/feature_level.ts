/** Raises the feature level for calls that also work without it, so that they succeed during a rolling upgrade. */
import { ProaError } from "../../lib/errors.ts";
import type { Call } from "../../service/call.ts";
import { agreeOnLevel } from "../../service/cluster/level.ts";
import type { ServiceContext } from "../../service/context.ts";
import { groupZero } from "../../service/group.ts";
import { featureLevels } from "../../wire/mod.ts";

/** How long an unreachable member may delay a call. Milliseconds. */
const attemptMs = 2000;
/** The minimum interval between attempts. Milliseconds. */
const retryMs = 30_000;

export class FeatureLevel {
  private attempt: Promise<void> = Promise.resolve();
  private retryAt = -Infinity;

  constructor(private readonly cluster: ServiceContext) {}

  get isAgreed(): boolean {
    return this.cluster.node.view(groupZero).level >= featureLevels.etcd;
  }

  /** Resolves when the attempt has ended; {@link isAgreed} has its result. */
  tryToAgree(call: Call): Promise<void> {
    const { cluster: context } = this;
    const now = context.clock.now();
    if (now < this.retryAt) return this.attempt;
    this.retryAt = now + retryMs;
    return (this.attempt = agreeOnLevel({ ...call, deadline: now + attemptMs }, featureLevels.etcd).catch(
      (error: unknown) => {
        if (!(error instanceof ProaError)) throw error;
        if (error.exit === 8) this.retryAt = -Infinity; // a denied caller must not delay the others
      },
    ));
  }
}
