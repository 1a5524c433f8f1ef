/** Whether the cluster has recorded the key of a certificate. Renewal, vouching and the guard of a rotation share this rule. */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { lastExpiryOf, recordOf, type StoredCertificate } from "./certificate_records.ts";
import { type CaContext, ownCasOf } from "./own_cas.ts";

/** The unrevoked record of the key and the name of `certificate`. Null if there is none, or it or its CA has ended. */
export function validRecordOf(context: CaContext, certificate: ClientCertificate): StoredCertificate | null {
  const record = recordOf(context.node.records, certificate);
  if (record === null || lastExpiryOf(record) < context.platform.wallTime()) return null;
  return ownCasOf(context).some(({ keyId }) => keyId === record.ca) ? record : null;
}
