/** The rules for the header fields of a request (RFC 9113 §8.2, §8.3). */
import type { HeaderField } from "./static_table.ts";

/** HTTP/1.1 headers that must not appear in HTTP/2 (§8.2.2). */
export const connectionHeaders = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

const pseudoHeaders = [":method", ":scheme", ":path", ":authority"];
const validName = /^[\x21-\x39\x3b-\x40\x5b-\x7e]+$/;
const invalidValue = /[\0\r\n]|^[ \t]|[ \t]$/;

/**
 * Returns the declared content length, null if none is declared, or "malformed". The syntax of `:authority` is not
 * checked, because etcd clients put endpoint lists there.
 */
export function checkRequestFields(fields: readonly HeaderField[]): number | null | "malformed" {
  const pseudo: (string | undefined)[] = [undefined, undefined, undefined, undefined];
  let contentLength: number | null = null;
  let hasRegular = false;
  for (const field of fields) {
    const { name, value } = field;
    const index = hasRegular ? -1 : pseudoHeaders.indexOf(name);
    if (index !== -1) {
      if (pseudo[index] !== undefined || invalidValue.test(value)) return "malformed";
      pseudo[index] = value;
      continue;
    }
    hasRegular = true;
    if (!isRegularField(field)) return "malformed";
    if (name !== "content-length") continue;
    if (contentLength !== null || !/^\d{1,15}$/.test(value)) return "malformed";
    contentLength = Number(value);
  }
  const [method = "", scheme = "", path = "", authority = ""] = pseudo;
  const isValid =
    method === "CONNECT"
      ? scheme === "" && path === "" && authority !== ""
      : method !== "" && scheme !== "" && (path.startsWith("/") || (path === "*" && method === "OPTIONS"));
  return isValid ? contentLength : "malformed";
}

/** Whether a field may follow the pseudo-headers or appear in trailers. */
export function isRegularField({ name, value }: HeaderField): boolean {
  if (!validName.test(name) || invalidValue.test(value) || connectionHeaders.has(name)) return false;
  return name !== "te" || value.toLowerCase() === "trailers";
}
