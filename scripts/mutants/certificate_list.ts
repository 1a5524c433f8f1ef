/** Bugs in what the list of certificates reports, and in the machines that it notes. */
import type { Mutant } from "./mutant.ts";

/** A bug in `file` under src, which the test with `title` finds. */
function bug(name: string, title: string, [file, find, replace]: readonly [string, string, string]): Mutant {
  return {
    name: `certificate list: ${name}`,
    edits: [{ file: `src/${file}.ts`, find, replace }],
    scenario: { file: "test/service/certificate_list_test.ts", title },
  };
}

export const certificateListMutants: readonly Mutant[] = [
  bug("a certificate ends with its first machine", "locks out one machine", [
    "api/certificate_list",
    "if (lastsUntil === undefined)",
    'if (Date.parse(one.expires_at ?? "") <= nowMs)',
  ]),
  bug("the renewals that a restore has lost are ignored", "after a restore", [
    "service/access/certificates",
    "await allowForLostRenewals(call);",
    "",
  ]),
  bug("a machine is forgotten when it loses access", "stays reported", [
    "service/access/certificate_machines",
    "[...lapsed, ",
    "[",
  ]),
  bug("an old disk adds a holder of the old CA", "the key of a host", [
    "service/access/certificate_renewal",
    "cas.length > 1 && isHostKey",
    "false && isHostKey",
  ]),
];
