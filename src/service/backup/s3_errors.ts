/** Attributes a failure of the AWS SDK to its cause: the store, a source of credentials, a proxy or a certificate. */
import type { S3ServiceException } from "@aws-sdk/client-s3";
import type { LastRequest } from "./s3_transport.ts";
import { type ErrorCode, type ErrorDetail, ProaError } from "../../lib/errors.ts";
import { classifyFetchFailure } from "../../runtime/fetch_failure.ts";
import { summaryOf } from "../../runtime/library_errors.ts";

export interface FailedCall {
  /** The address of the target. */
  readonly where: string;
  /** The last request to the store, or to a token service. */
  readonly request: LastRequest | null;
  /** Set if the `credential_process` of the profile has failed. */
  readonly programFailure: string | null;
}

/** The error for a request to the store. `name` is the object that was requested. */
export function storeError(cause: Error, { where, request, programFailure }: FailedCall, name?: string): ProaError {
  const { $metadata, $response, $fault }: Partial<S3ServiceException> = cause;
  const status = $metadata?.httpStatusCode;
  const isExplained = $fault !== undefined && cause.name !== "Unknown";
  const onTheWay = isExplained ? null : connectionError(`reach ${where}`, request);
  if (onTheWay !== null) return onTheWay;
  const action = `use ${where}`;
  if (status === undefined) return targetError("UNREACHABLE", action, summaryOf(cause));
  const explanation = isExplained ? `${cause.name}: ${summaryOf(cause)}` : "without an error in the format of S3";
  const region = $response?.headers["x-amz-bucket-region"];
  const moved = region !== undefined && status < 403 ? ` (the bucket is in the region ${region})` : "";
  const text = `${name === undefined ? "" : `${name}: `}status ${status}, ${explanation}${moved}`;
  if (codeOf(status) !== "FORBIDDEN" || programFailure === null) return targetError(codeOf(status), action, text);
  const fallback = `other credentials were used, because the credential_process of the profile ${programFailure}`;
  return targetError("FORBIDDEN", action, `${text}; ${fallback}`, { reason: "credential_program_failed" });
}

/** The error for credentials that could not be obtained. The store was not contacted. */
export function credentialsError(cause: Error, { where, request, programFailure }: FailedCall): ProaError {
  const action = `get credentials for ${where}`;
  const onTheWay = connectionError(action, request);
  if (onTheWay !== null) return onTheWay;
  // The SDK passes on the errors of STS, but reduces those of single sign-on to a message.
  const isReduced = cause.name === "CredentialsProviderError";
  const { server, status = 0, error } = request ?? {};
  if (error !== undefined || status >= 300) {
    const isDenied = status >= 400 && status < 500 && status !== 429;
    const response = `status ${status}, ${isReduced ? "" : `${cause.name}: `}${summaryOf(cause)}`;
    const text = `the token service ${server} ${isDenied ? "denied the request" : "failed"}: ${error ? summaryOf(error) : response}`;
    return targetError(isReduced ? "USAGE" : codeOf(status), action, text, {
      reason: isDenied ? "token_denied" : "token_service_failed",
      hint: isDenied ? "check the role and its trust policy, or sign in again with aws sso login" : undefined,
    });
  }
  if (programFailure !== null)
    return targetError("USAGE", action, `the credential_process of the profile ${programFailure}`, {
      reason: "credential_program_failed",
      hint: "run that program as the same user, with the same environment",
    });
  return targetError(isReduced ? "USAGE" : "UNREACHABLE", action, `no credentials were found (${summaryOf(cause)})`, {
    reason: "no_credentials",
    hint: "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or AWS_PROFILE, or give this host a role",
  });
}

/** The text comes from other programs, and is stored in the cluster, so it is reduced to one line of limited length. */
export function targetError(code: ErrorCode, action: string, text: string, detail: ErrorDetail = {}): ProaError {
  return new ProaError(code, `Cannot ${action}: ${text.replace(/\p{Cc}+/gu, " ").slice(0, 1000)}`, detail);
}

/** The error if the request failed because of a setting, a proxy or a certificate; null otherwise. */
function connectionError(action: string, request: LastRequest | null): ProaError | null {
  if (request === null) return null;
  const { server, proxy, proxyStatus, hasTunnel, error } = request;
  if (error instanceof ProaError) return error;
  const failure = error && classifyFetchFailure(error);
  const isAtProxy = proxy !== undefined && (hasTunnel === false || (hasTunnel === undefined && failure?.sent === "no"));
  if (error !== undefined && failure?.cause === "certificate") {
    const owner = isAtProxy ? `the proxy ${proxy}` : server;
    return targetError("TLS_FAILED", action, `the certificate of ${owner} was refused: ${summaryOf(error)}`, {
      reason: "certificate_refused",
      subject: isAtProxy ? proxy : server,
      hint: `if a private CA has issued it, name the CA's file in ${isAtProxy ? "NODE_EXTRA_CA_CERTS" : "AWS_CA_BUNDLE"}`,
    });
  }
  const detail = { reason: "proxy_failed", hint: "check HTTPS_PROXY, HTTP_PROXY and NO_PROXY" } as const;
  if (proxyStatus !== undefined) {
    const text = `the proxy ${proxy} refused the request to ${server} with status ${proxyStatus}`;
    return targetError(codeOf(proxyStatus), action, text, detail);
  }
  if (error === undefined || !isAtProxy) return null;
  return targetError("UNREACHABLE", action, `the proxy ${proxy} does not respond: ${summaryOf(error)}`, detail);
}

function codeOf(status: number): ErrorCode {
  return status === 404 ? "NOT_FOUND" : [401, 403, 407].includes(status) ? "FORBIDDEN" : "UNREACHABLE";
}
