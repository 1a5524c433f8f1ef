/** Tells a user who has several contexts where a write has gone. */
import type { Context } from "../context.ts";
import { readContexts } from "../../src/client/contexts.ts";
import { unlessFailed } from "../../src/lib/errors.ts";

/** The note is on stderr, because the stdout of a write may be data, such as the value of a counter. */
export function noteDestination({ globals, env, output }: Context, isInSpace: boolean): void {
  if ((unlessFailed(() => readContexts(env).contexts.size) ?? 0) < 2) return;
  const { context, endpoints, space } = globals;
  const cluster = context === undefined ? `at ${endpoints?.join(",") ?? "the local cluster"}` : `in context ${context}`;
  output.note(isInSpace ? `${cluster}, space ${space ?? "default"}` : cluster);
}
