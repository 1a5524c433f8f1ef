/** Operating system errors, identified by codes such as `ENOENT`. */
import { ProaError } from "./errors.ts";

/** Unlike `instanceof`, accepts an error of another realm. In Jest, that is every error that Node.js itself throws. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || /^\[object (Error|DOMException)\]$/.test(Object.prototype.toString.call(value));
}

/** The code of a system error; null for anything else, including a `ProaError`. */
export function errorCode(error: unknown): string | null {
  if (error instanceof ProaError) return null;
  return isError(error) && "code" in error && typeof error.code === "string" ? error.code : null;
}

/** Whether `error` carries `code`. */
export function hasCode(error: unknown, code: string): boolean {
  return errorCode(error) === code;
}
