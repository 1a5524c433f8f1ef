/**
 * Requests from other processes to the owner of a foreground cluster, stored as the names of empty files. Only the
 * owner starts nodes, because a node must exit with its owner and only a child notices that immediately.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Layout } from "./layout.ts";
import { orNull } from "../lib/system_errors.ts";

export type Request = { readonly kind: "restart"; readonly id: number } | { readonly kind: "stop" };

/** Posts a request. It has succeeded or failed once {@link requestIsPending} returns false. */
export function postRequest(layout: Layout, request: Request): void {
  mkdirSync(layout.requestDirectory, { recursive: true, mode: 0o700 });
  writeFileSync(pathOf(layout, request), "");
}

export function requestIsPending(layout: Layout, request: Request): boolean {
  return fileNames(layout).includes(nameOf(request));
}

/** The requests that are not finished yet. */
export function pendingRequests(layout: Layout): readonly Request[] {
  return fileNames(layout).flatMap((name) => parseRequest(name) ?? []);
}

/** Marks a request as finished. */
export function finishRequest(layout: Layout, request: Request): void {
  rmSync(pathOf(layout, request), { force: true });
}

function nameOf(request: Request): string {
  return request.kind === "stop" ? "stop" : `restart-${request.id}`;
}

function parseRequest(name: string): Request | null {
  if (name === "stop") return { kind: "stop" };
  const id = /^restart-([1-9][0-9]*)$/.exec(name)?.[1];
  return id === undefined ? null : { kind: "restart", id: Number(id) };
}

function pathOf(layout: Layout, request: Request): string {
  return join(layout.requestDirectory, nameOf(request));
}

function fileNames(layout: Layout): readonly string[] {
  return orNull(() => readdirSync(layout.requestDirectory), "ENOENT") ?? [];
}
