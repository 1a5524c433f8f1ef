/** Which texts count as secrets in a message. */
import { expect, test } from "bun:test";
import { generateKeyPairSync } from "node:crypto";
import { writeToken } from "../../src/auth/tokens.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { readJsonText } from "../../src/lib/json.ts";
import { jsonLogger, lineLogger } from "../../src/lib/logger.ts";
import { hideSecrets, quotable, secretInPath } from "../../src/lib/secrets.ts";

const keys = [
  generateKeyPairSync("ec", { namedCurve: "P-256" }),
  generateKeyPairSync("ed25519"),
  generateKeyPairSync("rsa", { modulusLength: 1024 }),
].map(({ privateKey }) => String(privateKey.export({ type: "pkcs8", format: "pem" })).trim());
const claims = { kind: "user", name: "a", since: 300, expiresAt: 1_900_000_000_000 } as const;
const joinToken = `proa1-${"ab".repeat(32)}-${"cd".repeat(16)}`;

test("hides each kind of secret, also when a message quotes it as JSON", () => {
  const forms = keys.flatMap((key) => [
    key,
    key.slice(0, 80),
    key.replaceAll("\n", "\\n"),
    key.replaceAll("\n", " "),
    key.split("\n").slice(1, -1).join("\n"),
    btoa(key).replace(/.{76}(?=[^=])/g, "$&\n"),
  ]);
  for (const secret of [
    ...forms,
    joinToken,
    `AGE-SECRET-KEY-1${"Q".repeat(58)}`,
    "eyJhbGciOiJIUzI1NiJ9.eyJ1c2VybmFtZSI6ImFkYSJ9.apXAarT64rX8",
    writeToken(claims, { secret: new Uint8Array(32), clusterId: "c" }),
  ]) {
    expect(hideSecrets(`read ${secret}: missing`)).toBe("read [secret]: missing");
    expect(hideSecrets(JSON.stringify(secret))).toBe('"[secret]"');
  }
});

test("hides only the password of a URL or of a connection file", () => {
  for (const form of ["s3://id:PW@bucket/a", "1,ada:PW@host:4001", '{"password": "PW"}', "get --user ada:PW"])
    for (const text of [form, JSON.stringify(form)])
      expect(hideSecrets(text.replace("PW", "a/b@c,d"))).toBe(text.replace("PW", "[secret]"));
});

test("keeps the @ after a hidden password", () => {
  for (const host of ["host", "host:5001"]) expect(quotable(`ada:a@${host}`)).toBe(`ada:[secret]@${host}`);
});

test("keeps key names, addresses, fingerprints, examples and ordinary paths", () => {
  for (const text of [
    "user:ada@example.com",
    "http://host:5001/v1/kv/ada@example.com",
    "ab".repeat(32),
    '{"user":"ada","password":"…"}',
    "it has no line that begins with AGE-SECRET-KEY-",
  ])
    expect(hideSecrets(text)).toBe(text);
  expect(secretInPath("/Volumes/Data/Documents/Work/secrets/clusterkey")).toBeUndefined();
});

test("an error keeps a cause without secrets, even a cyclic one", () => {
  const cause = new Error("failed");
  cause.cause = [cause, cause];
  expect(new ProaError("USAGE", "failed", { cause }).cause).toBe(cause);
});

test("log lines and JSON syntax errors repeat no secret", () => {
  const lines = [JSON.stringify(readJsonText('{"password": cdcdcd}'))];
  for (const logger of [lineLogger, jsonLogger])
    logger({ minLevel: "info", timestamp: () => "", write: (line) => lines.push(line) }).log("warn", joinToken, {
      joinToken,
    });
  expect(lines.join()).not.toContain("cdcd");
});

test("a text that is too long to search is truncated, and shows no secret", () => {
  const text = hideSecrets(`${joinToken} ${"a:b,".repeat(1e6)} ${joinToken}`);
  expect(text.length).toBeLessThan(40_000);
  expect(text).not.toContain("cdcd");
});
