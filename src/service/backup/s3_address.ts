/** Parses `s3://BUCKET/PREFIX?endpoint=URL&region=NAME`. */
import { invalidRequestTo } from "../../lib/errors.ts";

export interface S3Address {
  readonly bucket: string;
  /** Without leading or trailing slashes; may be empty. */
  readonly path: string;
  readonly endpoint: string | null;
  readonly region: string | null;
  /** As given, with its question mark; may be empty. */
  readonly query: string;
}

// The messages do not repeat the address: a user may have put a secret into it.
const invalid = invalidRequestTo(
  "use the S3 address",
  "write s3://BUCKET/PREFIX?endpoint=https://HOST:PORT&region=NAME; credentials come from the environment, as for the AWS CLI",
);

export function isS3Address(address: string): boolean {
  return /^s3:\/\//i.test(address);
}

/** Throws INVALID_REQUEST. */
export function parseS3Address(address: string): S3Address {
  const [, bucket, path = "", query = ""] = /^s3:\/\/([a-z0-9][\w.-]*)(\/[^?]*)?(\?.*)?$/i.exec(address) ?? [];
  if (bucket === undefined) throw invalid("the bucket name is missing or invalid");
  const parameters = new URLSearchParams(query);
  if (parameters.keys().some((name) => name !== "endpoint" && name !== "region"))
    throw invalid("the only parameters are endpoint and region");
  if ([...parameters].some(([name, value]) => parameters.get(name) !== value))
    throw invalid("a parameter is given with several values");
  const segments = path.split("/").filter((segment) => segment !== "");
  if (segments.some((segment) => segment === "." || segment === "..")) throw invalid("the prefix contains . or ..");
  const [endpoint, region] = [parameters.get("endpoint"), parameters.get("region")];
  if (endpoint !== null && !/^https?:\/\/[^@/?#\s]+\/?$/.test(endpoint))
    throw invalid("the endpoint is not http://HOST[:PORT] or https://HOST[:PORT]");
  if (region !== null && !/^[\w-]+$/.test(region)) throw invalid("the region is invalid");
  return { bucket, path: segments.join("/"), endpoint, region, query };
}
