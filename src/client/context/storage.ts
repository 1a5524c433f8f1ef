/** The port through which a keeper reaches its context. Clients use files, and the simulator uses memory. */
import type { TlsPaths } from "../../net/tls/credentials.ts";
import type { ContextState } from "./state.ts";

export interface StoredContext {
  /** As saved: `host:port`, with or without a scheme. */
  readonly endpoints: readonly string[];
  /** This and the next two fields are PEM. */
  readonly ca: string | null;
  readonly cert: string | null;
  readonly key: string | null;
  readonly state: ContextState | null;
  /** Whether the context came from a connection file. It counts only while the state does not say so. */
  readonly isImported?: boolean;
  /** Where the PEM texts are, if they are in files. */
  readonly paths?: TlsPaths;
}

/** A part that is left out stays. The parts become durable in this order, so a certificate never lacks its CA. */
export interface ContextChange {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly endpoints?: readonly string[] | undefined;
  readonly state: ContextState;
}

export interface CertificateFacts {
  readonly keyId: string;
  readonly name: string;
  /** This and the next field are milliseconds since 1970. */
  readonly validFrom: number;
  readonly expiresAt: number;
}

export interface ContextStorage {
  /** Tells this copy of the context from other copies under the same host name. */
  readonly copyId: string;
  /** Lets a keeper take over at once from a process that was killed. Without it, the keeper waits for a few seconds. */
  readonly processes?: { readonly ownId: number; hasEnded(id: number): boolean };
  /** Null if the context has been removed, or cannot be read at the moment. Never throws. */
  read(): StoredContext | null;
  /**
   * Saves the result of `decide`, with no other change between the read and the write. Resolves to false if that result is
   * null or the context is gone. Rejects if it cannot write.
   */
  change(decide: (present: StoredContext) => ContextChange | null): Promise<boolean>;
  /** Describes the first certificate of `pem`. Rejects if there is none. */
  inspect(pem: string): Promise<CertificateFacts>;
}
