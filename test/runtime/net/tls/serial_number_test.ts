/** A serial number means the same on every runtime: in a file, in a handshake and in a revocation list. */
import { expect, test } from "bun:test";
import { sign, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, createServer } from "node:tls";
import { clientOf } from "../../../../src/net/tls/client_certificate.ts";
import { childrenOf } from "../../../../src/net/tls/der.ts";
import { pemOf } from "../../../../src/net/tls/pem.ts";
import { revocationCheck } from "../../../../src/net/tls/revocation_list.ts";
import { RevokedCertificates } from "../../../../src/service/access/revoked_certificates.ts";
import { x509Cryptography } from "../../../../src/service/join/cryptography.ts";
import { inTempDirectory } from "../../../helpers/temp_directory.ts";
import { localNode, TestAuthority } from "../../../net/tls/certificates.ts";
import { der, integer, revocationList } from "../../../net/tls/revocation_lists.ts";

const authority = await TestAuthority.make();
const node = await authority.issue("node", localNode);
const ada = await authority.issue("client", { commonName: "ada" });

/** The certificate of ada, signed again with another serial number. */
function withSerial(serial: bigint): string {
  const [signed, algorithm] = childrenOf(childrenOf({ content: new X509Certificate(ada.cert).raw })[0]);
  const fields = childrenOf(signed).map(({ tag, content }) => der(tag, content));
  const body = der(0x30, ...fields.with(1, integer(serial)));
  const signature = der(0x03, Buffer.of(0), sign("sha256", body, authority.pair.key));
  const whole = der(0x30, body, der(0x30, algorithm.content), signature);
  return pemOf({ label: "CERTIFICATE", base64: whole.toString("base64") });
}

async function presented(cert: string) {
  const server = createServer({ ...node, requestCert: true, rejectUnauthorized: false }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect({ ...ada, cert, host: "127.0.0.1", port: server.address().port }).on("error", () => {});
  const [socket] = await once(server, "secureConnection");
  const { certificate } = clientOf(socket.on("error", () => {}));
  for (const end of [client, socket]) end.destroy();
  server.close();
  return certificate;
}

test("the chain of a handshake leads to its CA, and has the key for a renewal", async () => {
  const certificate = await presented(ada.cert);
  expect(x509Cryptography.chainLeadsTo(certificate.chain, authority.pair.cert)).toBe(true);
  expect(x509Cryptography.publicKeyIn(certificate)).toBe(x509Cryptography.publicKeyOf(ada.key));
});

/** The second text is the name under which 0.5.0 on Deno has stored the revocation. */
const samples: readonly (readonly [bigint, ...string[]])[] = [
  [0n, "00"],
  [0xa01n, "0A01"],
  [0x80n, "80"],
  [-1n, "01", "FF"],
  [-0x80n, "80"],
  [-0x81n, "81", "FF7F"],
  [-0x7f3a9c1d55e2b4a6n, "7F3A9C1D55E2B4A6", "80C563E2AA1D4B5A"],
  [BigInt(`0x${"C1".repeat(70)}`), "C1".repeat(64)],
];

for (const [serial, ...stored] of samples)
  test(`the serial number ${serial.toString(16).slice(0, 20)} is revoked by a record and by a list`, () =>
    inTempDirectory(async (directory) => {
      const cert = withSerial(serial);
      const certificate = await presented(cert);
      expect(x509Cryptography.identityOf(cert).serial).toBe(stored[0]);
      const isRevokedBy = (name: string): boolean => {
        const records = { list: (prefix: string) => [{ name: prefix + name, value: "{}" }] };
        return new RevokedCertificates({ records, onChange() {} }).isRevoked({ certificate });
      };
      expect([...stored, "02"].filter(isRevokedBy)).toEqual(stored);
      const isListedAs = (listed: bigint): boolean => {
        const path = join(directory, "list.crl");
        writeFileSync(path, revocationList({ serials: [listed] }));
        return revocationCheck(path)(certificate) !== null;
      };
      expect([serial, serial + 1n, -serial].map(isListedAs)).toEqual([true, false, serial === 0n]);
    }));
