/** Names and addresses that the certificate library would misread are encoded as given. */
import { expect, test } from "bun:test";
import { certificateDetails, parseCertificate } from "../../../../src/net/tls/inspect.ts";
import { createCa, issueCertificate } from "../../../../src/net/tls/issue.ts";
import { readFileSync, writeFileSync } from "node:fs";
import { execFileSync } from "../../../helpers/child_process.ts";
import { join } from "node:path";
import { hasSigned } from "../../../../src/net/tls/checks.ts";
import { x509Cryptography } from "../../../../src/service/join/cryptography.ts";
import { inTempDirectory } from "../../../helpers/temp_directory.ts";
import { lacksOpenssl } from "../../../net/tls/openssl.ts";
import { leftOut } from "../../../helpers/tools.ts";

const validity = { from: new Date(), until: new Date(Date.now() + 60_000) };

test("a certificate has exactly the requested name and addresses", async () => {
  const ca = await createCa("#ca", validity);
  for (const commonName of ["#41", `#${"ü".repeat(63)}`, '"ada"']) {
    const subject = { commonName, hosts: ["::ffff:10.0.0.1"] };
    const { cert } = await issueCertificate(ca, { kind: "node", subject, validity });
    const { name, alternativeNames } = certificateDetails(parseCertificate(cert, "test"));
    expect([name, alternativeNames]).toEqual([commonName, ["IP:::ffff:a00:1"]]);
  }
});

test("the names of a CA and of its users keep every character", async () => {
  const ascii = String.fromCharCode(...Array.from({ length: 95 }, (_, at) => 32 + at));
  for (const commonName of [
    "ro\\ot",
    "root\\",
    "a\\0ab",
    "a+CN=root",
    "a\nCN=root",
    " a ",
    "\uFEFFroot",
    "ŧ😀\u2028x",
    ascii,
  ]) {
    const ca = await createCa(commonName, validity);
    const { cert } = await issueCertificate(ca, { kind: "client", subject: { commonName }, validity });
    const leaf = parseCertificate(cert, "test");
    expect(certificateDetails(leaf)).toMatchObject({ name: commonName, issuer: commonName });
    expect(hasSigned(parseCertificate(ca.cert, "test"), leaf)).toBe(true);
  }
  for (const name of ["root\0x", "\uD800"])
    expect(await createCa(name, validity).catch(String)).toContain("not valid text");
});

test("a host that is not ASCII never becomes another host", async () => {
  const ca = await createCa("ca", validity);
  const hostsOf = async (...hosts: string[]): Promise<readonly string[]> => {
    const { cert } = await issueCertificate(ca, { kind: "node", subject: { commonName: "n", hosts }, validity });
    return certificateDetails(parseCertificate(cert, "test")).alternativeNames;
  };
  expect(await hostsOf("š.example", "fe80::1%eth0")).toEqual(["DNS:xn--pga.example", "IP:fe80::1"]);
  expect(await hostsOf("a.example/š").catch(String)).toContain("not a host name");
});

test.skipIf(lacksOpenssl !== null)(
  `a common name from OpenSSL is read exactly, and the last of two counts${leftOut(lacksOpenssl)}`,
  () =>
    inTempDirectory((cwd) => {
      const nameOf = (subject: string, mask = "utf8only"): string => {
        writeFileSync(join(cwd, "conf"), `[req]\nstring_mask=${mask}\n`);
        const args = "req -x509 -config conf -utf8 -newkey ed25519 -nodes -keyout key -out crt -subj".split(" ");
        execFileSync("openssl", [...args, subject], { cwd, stdio: "pipe" });
        return certificateDetails(parseCertificate(readFileSync(join(cwd, "crt")), "test")).name;
      };
      expect([nameOf("/CN=ro\\\\ot"), nameOf("/O=x+CN=ada")]).toEqual(["ro\\ot", "ada"]);
      expect([nameOf("/CN=ü", "default"), nameOf("/CN=Ųoot", "default")]).toEqual(["ü", "Ųoot"]);
      expect(nameOf("/DC=example/CN=Users/CN=ada")).toBe("ada");
      // The stored revocations name an issuer by its first name.
      expect(x509Cryptography.identityOf(readFileSync(join(cwd, "crt"), "utf8"))?.issuer).toBe("Users");
    }),
);
