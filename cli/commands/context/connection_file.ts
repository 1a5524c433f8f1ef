/** The connection file: one context as a JSON object, with its certificates inline. It never contains a path. */
import { contextNameRule, isContextName } from "./context_name.ts";
import { parseOrThrow } from "../../parser/command.ts";
import { serviceList } from "../../../src/api/endpoint_parsers.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isRecord, readJsonText } from "../../../src/lib/json.ts";
import { isSpaceName } from "../../../src/lib/space_name.ts";
import { certificateDetails, parseCertificate, parseKey, parseCertificates } from "../../../src/net/tls/inspect.ts";
import { splitPem } from "../../../src/net/tls/pem.ts";

export interface Connection {
  /** The default name of the context. */
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly space?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** This and the following fields are PEM. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

const format = "proa-connection";
/** Readers ignore unknown fields, so the version changes only if that would be wrong. */
const version = 1;

export function connectionText({ name, endpoints, space, user, password, ca, cert, key }: Connection): string {
  return `${JSON.stringify({ format, version, name, endpoints, space, user, password, ca, cert, key }, null, 2)}\n`;
}

/** Validates a connection file. Throws USAGE, or TLS_FAILED for a corrupt certificate or key. */
export function parseConnection(text: string, source: string): Connection {
  const invalid = (reason: string, hint = "create the file with proa context export, and copy all of it"): ProaError =>
    new ProaError("USAGE", `Cannot import ${source}: ${reason}`, { hint });
  if (text.trim() === "") throw invalid("it is empty");
  const json = readJsonText(text.trim());
  // The parser's message may quote a part of the key.
  if (!json.ok) throw invalid("it is not valid JSON");
  const fields = isRecord(json.value) ? json.value : {};
  if (fields["format"] !== format || typeof fields["version"] !== "number")
    throw invalid("it is not a connection file");
  if (fields["version"] !== version)
    throw invalid(
      `it has version ${fields["version"]}, and this build reads version ${version}`,
      "upgrade proa on this machine",
    );
  const field = (name: string, expected: string, isValid: (value: string) => boolean): string | undefined => {
    const value = fields[name] ?? undefined;
    if (value === undefined || (typeof value === "string" && isValid(value))) return value;
    throw invalid(`"${name}" must be ${expected}`);
  };
  const pem = (name: string): string | undefined => field(name, "PEM text", (value) => splitPem(value).length > 0);
  const connection = {
    name: field("name", contextNameRule, isContextName) ?? "proa",
    endpoints: endpointsIn(fields["endpoints"], invalid),
    space: field("space", "the name of a space", isSpaceName),
    user: field("user", "the name of a user", (value) => /^[^:\p{Cc}]+$/u.test(value)),
    password: field("password", "a string", () => true),
    ca: pem("ca"),
    cert: pem("cert"),
    key: pem("key"),
  };
  const { ca = "", cert, key } = connection;
  if ((cert === undefined) !== (key === undefined)) throw invalid('it must have both "cert" and "key", or neither');
  parseCertificates(ca, source);
  if (cert === undefined || key === undefined) return connection;
  if (parseCertificate(cert, source).checkPrivateKey(parseKey(key, source))) return connection;
  throw invalid("its key does not match its certificate");
}

function endpointsIn(list: unknown, invalid: (reason: string) => ProaError): readonly string[] {
  if (!Array.isArray(list) || list.length === 0 || !list.every((each) => typeof each === "string"))
    throw invalid('"endpoints" must be a list of addresses');
  return parseOrThrow(list.join(","), serviceList, (reason) => invalid(`"endpoints": ${reason}`));
}

/** The endpoints and credentials in one line, without secrets. */
export function connectionSummary({ endpoints, user, password, cert }: Connection): string {
  const details = cert === undefined ? null : certificateDetails(parseCertificate(cert, "the certificate"));
  const credentials = [
    details && `certificate of ${details.name} until ${details.until.toISOString().slice(0, 10)}`,
    user && `user ${user} ${password === undefined ? "without" : "with"} password`,
  ].filter(Boolean);
  return `${endpoints.join(",")}, ${credentials.join(", ") || "no credentials"}`;
}
