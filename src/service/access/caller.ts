/** The client of a request or of a connection: what it says of itself, and what it has proved. */
import type { ServerRequest } from "../../net/http/types.ts";
import type { TokenLifetime } from "./sliding_tokens.ts";
import type { Rights } from "../../auth/rights.ts";
import type { Rules } from "../../auth/rules.ts";
import type { ProaError } from "../../lib/errors.ts";

/** What a client shows to be let in. */
export interface Credentials {
  /** Of the header `Authorization`: a password or a token; or the token that a node sends along with what it forwards. */
  readonly authorization: string | null;
  /** Of its certificate. */
  readonly commonName: string | null;
}

export type Identity =
  | {
      readonly kind: "user";
      readonly name: string;
      /** The revision of the rules that gave the password it has proved; null: it has shown a certificate. */
      readonly since: number | null;
      /** On the clock of the wall, in milliseconds. */
      readonly expiresAt: number;
      /** Extends `expiresAt` for a token that stays valid while it is used. */
      readonly lifetime?: TokenLifetime | undefined;
      /** Whether another node of this cluster says so, which has the client itself. */
      readonly isForwarded?: boolean;
    }
  /** A node of this cluster, for itself. */
  | { readonly kind: "node" }
  /** It has proved nothing. */
  | {
      readonly kind: "nobody";
      readonly problem: ProaError | null;
      /** Whether its credentials were not looked at, and may be later. */
      readonly passing?: true;
    };

const nobody: Identity = { kind: "nobody", problem: null };

export class Caller {
  identity: Identity = nobody;
  /** What was decided last, for which space, and by which rules: good as long as they hold. */
  decided: { readonly rules: Rules; readonly space: string; readonly rights: Rights } | null = null;
  /** The rules by which its credentials were looked at; null: they were not. A wrong password stays wrong by the same rules. */
  checkedBy: Rules | null = null;
  /** While its credentials are checked again. */
  renewal: Promise<void> | null = null;

  constructor(
    /** Its IP address. */
    readonly from: string,
    readonly credentials: Credentials,
  ) {}

  /** The client that sent `request`. */
  static of({ headers, client }: Pick<ServerRequest, "headers" | "client">): Caller {
    // What a node forwards comes with the certificate of the node, which says nothing of the client.
    const commonName = headers.has("x-proa-hops") ? "" : (client.certificate?.commonName ?? "");
    const authorization = headers.get("authorization");
    return new Caller(client.address, { authorization, commonName: commonName === "" ? null : commonName });
  }

  /** Whether another node was asked, and asks this one. */
  get isForwarded(): boolean {
    return this.identity.kind === "node" || (this.identity.kind === "user" && this.identity.isForwarded === true);
  }

  /** Its name, as far as that is proved. */
  get user(): string | null {
    return this.identity.kind === "user" ? this.identity.name : null;
  }
}

/** A client that shows nothing. */
export const stranger = new Caller("", { authorization: null, commonName: null });
