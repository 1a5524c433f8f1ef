/** Reports the CA that a restored or recovered cluster trusts. */
import type { Context } from "../../context.ts";
import { err } from "../../output/output.ts";
import { fingerprintOf } from "../../../src/auth/join_token.ts";
import { certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";
import { authorityIn } from "../../../src/service/join/join_records.ts";
import type { Store } from "../../../src/store/mod.ts";

/** Warns even with `--quiet`, because saved data cannot show whether its CA has ended since. Returns the JSON fields. */
export function noteTrustedCa(
  { records }: Store,
  output: Context["output"],
): { readonly trusted_ca?: { readonly name: string; readonly fingerprint: string } } {
  const authority = authorityIn(records);
  if (authority === null) return {};
  const { name } = certificateDetails(parseCertificate(authority.cert, "the CA"));
  const fingerprint = fingerprintOf(authority.cert);
  if (output.mode === "table")
    err(
      `proa: warning: the new cluster trusts only the CA ${name} (${fingerprint.slice(0, 16)}…), the newest in this data. ` +
        "If a later rotation has ended that CA, its certificates work again: start with --existing --init --new-ca, or run proa cert rotate\n",
    );
  return { trusted_ca: { name, fingerprint } };
}
