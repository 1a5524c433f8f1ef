/** Finds the endpoints of the user's running demo. */
import { existsSync, readFileSync } from "node:fs";
import { defaultEndpoints, isEndpoint, hasSecureScheme } from "../api/endpoints.ts";
import { demoEndpointsFile, realNodeFile } from "./paths.ts";
import type { PathEnvironment } from "../host/state_paths.ts";
import { orNull } from "../lib/system_errors.ts";

export interface DemoServices {
  readonly endpoints: readonly string[];
  readonly isSecure: boolean;
}

/** The demo for a client without endpoints; null if none runs, or if a node on a default port takes precedence. */
export function demoServices(env: PathEnvironment): DemoServices | null {
  const demo = runningDemoServices(env);
  return demo === null || existsSync(realNodeFile(env) ?? "") ? null : demo;
}

/** A demo takes a default port only if all of them are free. */
export function hasDefaultPort({ endpoints }: DemoServices): boolean {
  return endpoints.some((endpoint) => defaultEndpoints.includes(endpoint));
}

/** The endpoints that a running demo has recorded; null if no demo runs or its file is malformed. */
export function runningDemoServices(env: PathEnvironment): DemoServices | null {
  const path = demoEndpointsFile(env);
  if (path === null) return null;
  const text = orNull(() => readFileSync(path, "utf8")) ?? ""; // absent or unreadable: no demo of ours
  const lines = text.split("\n").filter((line) => line !== "");
  const endpoints = lines.map((line) => line.replace("https://", ""));
  const isValid = endpoints.length > 0 && endpoints.every(isEndpoint);
  return isValid ? { endpoints, isSecure: hasSecureScheme(lines[0] ?? "") === true } : null;
}
