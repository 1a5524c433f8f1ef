/** How a node speaks to the service ports of the others: with TLS, and while the cluster changes to it, as each of them can. */
import type { ClientMaterial, TlsCredentials } from "./credentials.ts";

/** Asks a node in plain HTTP whether it speaks TLS; null where it does not answer. */
export type SpeaksTls = (endpoint: string) => Promise<boolean | null>;

/** How long an answer counts: a node that is restarted may speak another way. Milliseconds. */
const validMs = 5000;

export class PeerSecurity {
  private readonly known = new Map<string, { readonly isSecure: boolean; readonly untilMs: number }>();

  /** `speaksTls` is null where all nodes have to. */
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

  /** A node logs what its transport finds wrong with a peer; requests only say that they failed. */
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
