/** The client of a request or connection: its credentials and its verified identity. */
import type { Rights } from "../../auth/rights.ts";
import type { Rules } from "../../auth/rules.ts";
import type { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate, ClientConnection } from "../../net/http/client_connection.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import { type ForwardedCertificates, readForwardedCertificates } from "./forwarded_certificates.ts";
import type { SlidingToken } from "./sliding_tokens.ts";

/** The credentials that a client presents. */
export interface Credentials {
  /** The `Authorization` header, with a password or token, or the delegation token of a forwarded request. */
  readonly authorization: string | null;
  /** The common name of the client's certificate. */
  readonly commonName: string | null;
  /** The certificate of the connection, which for a forwarded request is that of a node. */
  readonly certificate?: ClientCertificate | undefined;
  /** The certificates that `authorization` names. */
  readonly forwarded?: ForwardedCertificates | undefined;
  /** Set for a TLS connection without a client certificate. */
  readonly lacksCertificate?: boolean;
  /** The name and password of a request to sign in. A name from etcd may contain a colon, unlike one in a header. */
  readonly login?: Login;
}

export type PresentedCertificates = Pick<Credentials, "certificate" | "forwarded"> &
  Partial<Pick<Credentials, "commonName">>;

export interface Login {
  readonly name: string;
  readonly password: string;
}

export type Identity =
  | {
      readonly kind: "user";
      readonly name: string;
      /** The policy revision that set the verified password; null if the client presented a certificate. */
      readonly since: number | null;
      /** Wall-clock time in milliseconds. */
      readonly expiresAt: number;
      /** On an etcd stream that outlives its token: the wall-clock time from which it may create no more watches. */
      readonly watchesUntil?: number;
      /** Extends `expiresAt` for a token that stays valid while it is used. */
      readonly lifetime?: SlidingToken | undefined;
      /** Whether the identity comes from another node of this cluster, to which the client is connected. */
      readonly isForwarded?: boolean;
      /** The secret that verified the token, if the client presented one. */
      readonly secret?: Uint8Array;
    }
  /** A node of this cluster, acting on its own behalf. */
  | { readonly kind: "node"; readonly secret?: Uint8Array }
  /** An unauthenticated client. */
  | {
      readonly kind: "nobody";
      readonly error: ProaError | null;
      /** Set if the credentials were not checked, and may be checked later. */
      readonly isTransient?: true;
      /** Set for a token that has expired on this node, but may be in use on another. */
      readonly lifetime?: SlidingToken | undefined;
    };

const anonymousIdentity: Identity = { kind: "nobody", error: null };

export class Caller {
  private current = anonymousIdentity;
  /** The user that the credentials have proved. It outlasts their expiry, because an authorized write may still wait. */
  verifiedUser: string | null = null;
  /** The cached permissions for one space. They are valid while the policy is unchanged. */
  cachedRights: { readonly rules: Rules; readonly space: string; readonly rights: Rights } | null = null;
  /**
   * The policy under which the credentials were checked, or null. A wrong password stays wrong under the same policy.
   */
  checkedBy: Rules | null = null;

  constructor(
    /** Its IP address. */
    readonly from: string,
    readonly credentials: Credentials,
  ) {}

  /** The client that sent `request`. */
  static of({ headers, client }: Pick<ServerRequest, "headers" | "client">): Caller {
    const credentials = credentialsOf(client, headers.get("authorization"));
    // A forwarded request carries the node's certificate, which does not identify the client.
    return new Caller(client.address, headers.has("x-proa-hops") ? { ...credentials, commonName: null } : credentials);
  }

  get identity(): Identity {
    return this.current;
  }

  set identity(identity: Identity) {
    this.current = identity;
    if (identity.kind === "user") this.verifiedUser = identity.name;
  }

  /** Whether another node forwarded the request. */
  get isForwarded(): boolean {
    return this.identity.kind === "node" || (this.identity.kind === "user" && this.identity.isForwarded === true);
  }

  /** Whether the connection or an earlier hop has presented a certificate. */
  get hasCertificate(): boolean {
    return this.credentials.certificate !== undefined || this.credentials.forwarded !== undefined;
  }

  /** The authenticated user name, or null. */
  get user(): string | null {
    return this.identity.kind === "user" ? this.identity.name : null;
  }
}

export function credentialsOf(
  { certificate, isEncrypted }: ClientConnection,
  authorization: string | null,
): Credentials {
  const name = certificate?.commonName ?? "";
  return {
    authorization,
    commonName: name === "" ? null : name,
    certificate: certificate ?? undefined,
    forwarded: readForwardedCertificates(authorization),
    lacksCertificate: isEncrypted && certificate === null,
  };
}

/** The credentials of a request that a node forwards over a connection with the credentials `sender`. */
export function forwardedCredentials(sender: Credentials, delegationToken: string | null): Credentials {
  const authorization = delegationToken === null ? null : `Bearer ${delegationToken}`;
  return { ...sender, authorization, forwarded: readForwardedCertificates(delegationToken), commonName: null };
}

/** An anonymous client. */
export const anonymousCaller = new Caller("", { authorization: null, commonName: null });

/** Whether an Authorization header holds a password instead of a token. */
export function hasPassword(authorization: string): boolean {
  return /^\s*basic\s/i.test(authorization);
}
