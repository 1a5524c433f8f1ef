/** Operating system errors, identified by codes such as `ENOENT`. */
import { ProaError } from "./errors.ts";

/** The code of a system error; null for anything else, including a `ProaError`. */
export function errorCode(error: unknown): string | null {
  if (error instanceof ProaError) return null;
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : null;
}

/** Whether `error` carries `code`. */
export function hasCode(error: unknown, code: string): boolean {
  return errorCode(error) === code;
}
