/**
 * Confirms by a linearizable read that the directory on this node is current. The node may be an old copy of itself, so until
 * then the directory cannot tell which spaces the node has held (rule G7).
 */
import type { Clock, HostedGroup } from "../../driver/mod.ts";

/** The pause after a read has failed. Milliseconds. */
const retryMs = 50;

export class DirectoryConfirmation {
  isDone = false;
  /** Identifies the read that is in flight, or that has failed and waits for its pause; null if a read is due. */
  private attempt: object | null = null;
  private cancelRetry: () => void = () => undefined;

  constructor(
    private readonly zero: HostedGroup,
    private readonly ports: { readonly clock: Clock; readonly wake: (hosted: HostedGroup) => void },
  ) {}

  /** Starts a read if one is due and can succeed. Its result arrives in a turn of `default`. */
  request(): void {
    const { zero } = this;
    const { clock, wake } = this.ports;
    const { catchUp, ready } = zero.group;
    if (this.attempt !== null || !ready || catchUp.state !== "current") return;
    const attempt = (this.attempt = {});
    const done = ({ kind }: { readonly kind: string }): void => {
      if (this.attempt !== attempt || zero.isStopped) return;
      this.isDone = kind === "answered";
      if (this.isDone) return;
      this.cancelRetry = clock.at(clock.now() + retryMs, () => {
        this.attempt = null;
        wake(zero);
      });
    };
    zero.group.read({ queries: new Uint8Array(0), count: 0, done }, "linearizable");
    wake(zero);
  }

  /** Discards the confirmation, and any read in flight. */
  reset(): void {
    this.cancelRetry();
    this.attempt = null;
    this.isDone = false;
  }
}
