/** Chooses how a node connects to other service ports: with TLS or, during a migration, as each peer supports. */
import type { ClientMaterial, TlsCredentials } from "./credentials.ts";

/** Queries a node over plain HTTP whether it supports TLS; null if it does not respond. */
export type SpeaksTls = (endpoint: string) => Promise<boolean | null>;

/** How long a result is cached, because a node may restart with another configuration. Milliseconds. */
const validMs = 5000;

export class PeerSecurity {
  private readonly known = new Map<string, { readonly isSecure: boolean; readonly untilMs: number }>();

  /** `speaksTls` is null if all nodes must use TLS. */
  constructor(
    private readonly credentials: TlsCredentials,
    private readonly speaksTls: SpeaksTls | null,
  ) {}

  materialFor(endpoint: string): ClientMaterial | null | Promise<ClientMaterial | null> {
    if (this.speaksTls === null) return this.credentials.current();
    const known = this.known.get(endpoint);
    if (known !== undefined && known.untilMs > performance.now())
      return known.isSecure ? this.credentials.current() : null;
    return this.ask(endpoint, this.speaksTls);
  }

  /** The transport logs a peer's certificate problems. Requests report only that they failed. */
  explain(): Promise<null> {
    return Promise.resolve(null);
  }

  private async ask(endpoint: string, speaksTls: SpeaksTls): Promise<ClientMaterial | null> {
    const answer = await speaksTls(endpoint);
    const isSecure = answer ?? this.known.get(endpoint)?.isSecure ?? false;
    if (answer !== null) this.known.set(endpoint, { isSecure, untilMs: performance.now() + validMs });
    return isSecure ? this.credentials.current() : null;
  }
}
