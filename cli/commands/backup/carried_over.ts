/** Reports what a restored or recovered cluster takes over from the old one: its CA, and its backup schedule. */
import type { Context } from "../../context.ts";
import { err } from "../../output/output.ts";
import { fingerprintOf } from "../../../src/auth/join_token.ts";
import { hintText, proa } from "../../../src/lib/errors.ts";
import { certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";
import { scheduleIn } from "../../../src/service/backup/schedule.ts";
import { authorityIn } from "../../../src/service/join/join_records.ts";
import type { Store } from "../../../src/store/mod.ts";
import { newestSerialOf } from "../../../src/service/access/certificate_json.ts";
import { holdersOf } from "../../../src/service/join/ca_holders.ts";
import { x509Cryptography } from "../../../src/service/join/cryptography.ts";
import { listText } from "../../../src/lib/messages/phrases.ts";
import { namedHoldersMax, rotationLine } from "../../../src/lib/messages/rotation_advice.ts";
import { forCluster } from "../../../src/lib/messages/connected_command.ts";

interface TrustedCa {
  readonly name: string;
  readonly fingerprint: string;
}

export function carriedOverFields(store: Store): { readonly backups_paused?: true; readonly trusted_ca?: TrustedCa } {
  const ca = trustedCa(store);
  return {
    ...(scheduleIn(store.records) !== null && { backups_paused: true }),
    ...(ca !== null && { trusted_ca: ca }),
  };
}

/** Warns of the CA even with `--quiet`, because saved data cannot show whether its CA has ended since. */
export function noteCarriedOver(store: Store, clusterId: string, output: Context["output"]): void {
  const schedule = scheduleIn(store.records);
  if (schedule !== null)
    output.note(
      hintText([
        "scheduled backups are paused; prefer a new address, which holds no backups of the old cluster, or resume with: ",
        forCluster(proa`cluster set ${`backup_to=${schedule.to}`} --space default`, clusterId),
      ]),
    );
  const ca = trustedCa(store);
  if (ca !== null && output.mode === "table")
    err(
      `proa: warning: the new cluster trusts only the CA ${ca.name} (${ca.fingerprint.slice(0, 16)}…), the newest in this data, so clients with an earlier CA need a new context. ` +
        `Certificates work again if a later revocation, removal of a user or rotation has ended them. ` +
        `Once the cluster runs, first repeat those revocations and removals, because a rotation renews every valid certificate. Then replace the CA with ${rotationLine(clusterId)}\n`,
    );
}

/** What the end of a rotation in progress means for the clients. Empty if there is no rotation. */
export function endedRotationLines({ records, rules }: Store): readonly string[] {
  const previous = authorityIn(records)?.previous;
  if (previous === undefined) return [];
  const platform = { cryptography: x509Cryptography, wallTime: () => Date.now() };
  const holders = holdersOf(
    { node: { records }, access: { rules }, platform },
    x509Cryptography.keyIdOf(previous.cert),
  );
  const named = holders
    .slice(0, namedHoldersMax)
    .map(
      ({ certificate, machine }) =>
        `${certificate.name ?? ""}${machine === null ? "" : ` on ${machine}`} (${newestSerialOf(certificate)})`,
    );
  const more = holders.length - named.length;
  const clients = listText([...named, ...(more > 0 ? [`${more} more`] : []), "any unlisted client without the new CA"]);
  return [`the rotation of the CA ends now, so these clients need a new context: ${clients}`];
}

function trustedCa({ records }: Store): TrustedCa | null {
  const authority = authorityIn(records);
  if (authority === null) return null;
  const { name } = certificateDetails(parseCertificate(authority.cert, "the CA"));
  return { name, fingerprint: fingerprintOf(authority.cert) };
}
