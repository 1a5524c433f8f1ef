/** Finds the endpoints of the user's running demo. */
import { readFileSync } from "node:fs";
import { isEndpoint, hasSecureScheme } from "../api/endpoints.ts";
import { demoEndpointsFile, type PathEnvironment } from "./paths.ts";

export interface DemoServices {
  readonly endpoints: readonly string[];
  readonly isSecure: boolean;
}

/** The endpoints that a running demo has recorded; null if no demo runs or its file is malformed. */
export function demoServices(env: PathEnvironment): DemoServices | null {
  const path = demoEndpointsFile(env);
  if (path === null) return null;
  const lines = readIfPresent(path)
    .split("\n")
    .filter((line) => line !== "");
  const endpoints = lines.map((line) => line.replace("https://", ""));
  const isValid = endpoints.length > 0 && endpoints.every(isEndpoint);
  return isValid ? { endpoints, isSecure: hasSecureScheme(lines[0] ?? "") === true } : null;
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return ""; // absent or unreadable: no demo of ours
  }
}
