/** Resolves the settings of `proa node start`, and then loads the server. */
import { resolveNode, sourcedSettings, valuesOf } from "../../config/resolve.ts";
import { inheritSettings } from "../../config/remembered.ts";
import { refuseUnreadableFiles } from "./file_access.ts";
import type { ConfigFile } from "../../config/config_file.ts";
import type { NodeSettingValues } from "../../config/node_settings.ts";
import type { Context } from "../../context.ts";
import { readIdentityOrExplain } from "../../../src/storage/mod.ts";
import type { TypedAlone } from "./run.ts";
import { memoryLimit } from "../../../src/runtime/memory_limit.ts";

interface StartRequest extends Partial<Omit<NodeSettingValues, "tokenFile">>, TypedAlone {
  readonly config: string | undefined;
}

export async function startNodeWith(options: StartRequest, context: Context): Promise<never> {
  const sources = { typed: options, env: context.env, file: await configFile(options, context) };
  const atStart = valuesOf(sourcedSettings(sources));
  if (atStart.data !== undefined) refuseUnreadableFiles(atStart.data);
  const values = resolveNode({
    ...sources,
    ownerOf: (directory) => readIdentityOrExplain({ runtime: context.runtime, directory }),
    inherit: inheritSettings,
  });
  const limit = values.memoryLimit ?? memoryLimit();
  // With normal settings, the allocator keeps hundreds of megabytes of freed memory under load.
  const memory = limit < 2 ** 30 ? "small" : values.memory;
  context.runtime.prepareToServe(memory); // may re-execute the process, so the server code is imported afterwards
  const { runNode } = await import("./run.ts");
  const read = async (): Promise<typeof atStart> =>
    valuesOf(sourcedSettings({ ...sources, file: await configFile(options, context) }));
  return runNode({ ...values, memory, memoryLimit: limit }, { ...options, configuration: { atStart, read } }, context);
}

/** The parser is large, so it is loaded only if there is a configuration file. */
async function configFile(options: StartRequest, { env }: Context): Promise<ConfigFile | null> {
  if ((options.config ?? env["PROA_CONFIG"] ?? "") === "") return null;
  return (await import("../../config/config_file.ts")).configFileOf(options, env);
}
