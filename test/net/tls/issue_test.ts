/** Names and addresses that the certificate library would misread are encoded as given. */
import { expect, test } from "bun:test";
import { certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";
import { createCa, issueCertificate } from "../../../src/net/tls/issue.ts";

test("a certificate has exactly the requested name and addresses", async () => {
  const validity = { from: new Date(), until: new Date(Date.now() + 60_000) };
  const ca = await createCa("#ca", validity);
  for (const commonName of ["#41", `#${"ü".repeat(63)}`, '"ada"']) {
    const subject = { commonName, hosts: ["::ffff:10.0.0.1"] };
    const { cert } = await issueCertificate(ca, { kind: "node", subject, validity });
    const { name, alternativeNames } = certificateDetails(parseCertificate(cert, "test"));
    expect([name, alternativeNames]).toEqual([commonName, ["IP:::ffff:a00:1"]]);
  }
});
