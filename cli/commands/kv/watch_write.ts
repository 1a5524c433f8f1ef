/**
 * Implements `proa kv watch --write`: makes a file equal to a key, or the files of a directory equal to the keys under a
 * prefix.
 */
import type { Context } from "../../context.ts";
import { warn } from "../../output/output.ts";
import type { EventHandler } from "./watch_exec.ts";
import { WrittenFiles } from "./watch_files.ts";
import type { Client } from "../../../src/client/client.ts";

interface WriteRequest {
  readonly path: string;
  /** One key, or the range of the prefix `start`. */
  readonly selection: { readonly key: Uint8Array } | { readonly start?: Uint8Array };
  /** How many states to write. The first one counts even if the files already hold it. */
  readonly count: number;
  readonly handler: EventHandler | null;
  readonly signal: AbortSignal;
}

export async function keepFilesCurrent(client: Client, request: WriteRequest, context: Context): Promise<void> {
  const { path, selection, handler, signal } = request;
  const prefix = "key" in selection ? null : (selection.start ?? null);
  const files = new WrittenFiles({
    path,
    prefix,
    space: context.globals.space ?? "default",
    reloads: handler !== null,
  });
  let states = 0;
  for await (const { revision, items } of client.mirror(selection, { signal })) {
    const { written, removed } = files.update(items);
    const summary = `rev=${revision} written=${written} removed=${removed}`;
    if ("key" in selection && items.length === 0)
      warn(`the key does not exist at revision ${revision}, so ${path} is unchanged`);
    else if (written + removed > 0 || states === 0) {
      context.output.confirmation({ revision, written, removed }, summary);
      states++;
    }
    if (files.needsReload && handler !== null) {
      await handler.run({ revision });
      files.onReloaded();
    }
    if (states === request.count) return;
  }
}
