/** The store of contexts, for the commands. */
import type { Environment } from "../context.ts";
import { changeContexts as change, type ContextsChange } from "../../src/client/context/store.ts";
import type { Contexts } from "../../src/client/contexts.ts";

export {
  usesImportedFiles,
  withImportedContext,
  withoutContext,
  withSavedContext,
} from "../../src/client/context/store.ts";

export function changeContexts(
  { env }: { readonly env: Environment; readonly runtime?: unknown },
  changed: (before: Contexts) => ContextsChange,
): Contexts {
  return change(env, changed);
}
