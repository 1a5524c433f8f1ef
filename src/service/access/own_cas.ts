/** The CAs in the applied record, parsed once, and which of them has signed the certificate of a connection. */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { caRecord, type Records } from "../join/join_records.ts";
import type { ServicePlatform } from "../platform.ts";
import { ownCasIn } from "./certificate_records.ts";

export interface OwnCa {
  readonly cert: string;
  readonly keyId: string;
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

export interface CaContext {
  readonly node: { readonly records: Records };
  readonly platform: Pick<ServicePlatform, "cryptography" | "wallTime">;
}

const none: readonly OwnCa[] = [];
const casByRecord = new WeakMap<object, readonly OwnCa[]>();
const signers = new WeakMap<readonly OwnCa[], WeakMap<ClientCertificate, OwnCa | null>>();

/** The newest first, so two during a rotation. Empty if the operator manages the certificates. */
export function ownCasOf({ node: { records }, platform: { cryptography } }: CaContext): readonly OwnCa[] {
  const record = records.get(caRecord);
  if (record === null) return none;
  return casByRecord.getOrInsertComputed(record, () =>
    ownCasIn(records).map((cert) => {
      const { name, until } = cryptography.detailsOf(cert, "the CA");
      return { cert, keyId: cryptography.keyIdOf(cert), name, expiresAt: until.getTime() };
    }),
  );
}

/** Null if the CA of `certificate` has ended. The newest CA wins, because the old CA has signed it in turn. */
export function signerOf(context: CaContext, certificate: ClientCertificate): OwnCa | null {
  const cas = ownCasOf(context);
  const { chainLeadsTo } = context.platform.cryptography;
  return signers
    .getOrInsertComputed(cas, () => new WeakMap())
    .getOrInsertComputed(certificate, ({ chain }) => cas.find(({ cert }) => chainLeadsTo(chain, cert)) ?? null);
}
