/** Resolves the settings of `proa node start`, and then loads the server. */
import { etcdConflictOf, resolveNode, sourcedSettings, type Sources, valuesOf } from "../../config/resolve.ts";
import { combineStarts, lastStartOf, rejectMissingConfig } from "../../config/remembered.ts";
import { needsSmallMemory, startDirectoryOf } from "../../config/start_settings.ts";
import type { ConfigFile } from "../../config/config_file.ts";
import type { NodeSettingValues } from "../../../src/server/node_settings.ts";
import type { Context } from "../../context.ts";
import { accessObstacles, rejectObstacles, hasIdentity, readIdentityOrExplain } from "../../../src/storage/mod.ts";
import { connectToParent } from "../../process/detached.ts";
import { exitOnStopSignals } from "../../process/stop_signals.ts";
import type { FlagOnlyOptions } from "./run.ts";
import { memoryLimit } from "../../../src/runtime/memory_limit.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { dependsOnPipes } from "../../../src/lib/files/pipes.ts";

export interface StartRequest extends Partial<Omit<NodeSettingValues, "tokenFile">>, FlagOnlyOptions {
  readonly config: string | undefined;
  readonly yes?: boolean;
  readonly detach?: boolean;
}

export async function startNodeWith(options: StartRequest, context: Context): Promise<never> {
  if (options.detach === true && options.exitWithParent)
    throw new ProaError("USAGE", "Use either --detach or --exit-with-parent");
  const tellParent = options.detach === true ? connectToParent(context.env) : null; // receives the pipes
  const given = { typed: options, env: context.env, file: await configFile(options, context) };
  const data = startDirectoryOf(given);
  try {
    return await startNodeIn(data, given, tellParent, context);
  } catch (error) {
    if (data === null) throw error;
    const { withRepairAdvice } = await import("./repair_advice.ts");
    throw withRepairAdvice(error, data, context, valuesOf(sourcedSettings(given)));
  }
}

async function startNodeIn(
  data: string | null,
  given: Sources & { readonly typed: StartRequest },
  tellParent: ReturnType<typeof connectToParent>,
  context: Context,
): Promise<never> {
  const { typed: options } = given;
  const detaches = options.detach === true && tellParent === null;
  const own = valuesOf(sourcedSettings(given));
  if (data !== null) rejectObstacles(accessObstacles({ directory: data })); // before its settings are read
  // `proa etcd` takes only the flags that it is given, as etcd does.
  const last = data === null || options.etcd !== undefined ? null : lastStartOf(data, given);
  const { sources, ...memo } = await combineStarts(given, data ?? "", last);
  rejectMissingConfig(memo);
  if (detaches && own.existing !== true && memo.dropped !== "") throw droppedSettingsError(memo.dropped);
  const atStart = valuesOf(sourcedSettings(sources));
  const values = resolveNode({
    ...sources,
    ownerOf: (directory) => readIdentityOrExplain({ runtime: context.runtime, directory }),
  });
  const conflict = options.etcd === undefined ? etcdConflictOf(own, values) : null;
  if (conflict !== null) throw new ProaError("USAGE", conflict.message, { hint: conflict.hint });
  const limit = values.memoryLimit ?? memoryLimit();
  const memory = needsSmallMemory(values) ? "small" : values.memory;
  const usesPipes = dependsOnPipes([process.argv, context.env, values]);
  if (!detaches) context.runtime.prepareToServe(memory, !usesPipes); // may re-execute the process, so the server code is imported afterwards
  exitOnStopSignals();
  if (options.newCa && values.init === true && tellParent === null) {
    const { confirmAtTerminal } = await import("../../input/confirmation.ts");
    const question = "Replace the CA, and invalidate all certificates, join tokens and access tokens?";
    await confirmAtTerminal({ yes: options.yes === true }, context.output, () =>
      hasIdentity(values.data) ? question : null,
    );
  }
  if (detaches) return (await import("./detach.ts")).startDetached(values, memo.inherited, context);
  const { runNode } = await import("./run.ts");
  const read = async (): Promise<typeof atStart> => {
    const now = await combineStarts({ ...given, file: await configFile(options, context) }, data ?? "", last);
    rejectMissingConfig(now);
    return valuesOf(sourcedSettings(now.sources));
  };
  return runNode(
    { ...values, memory, memoryLimit: limit, isMemoryLimitDetected: values.memoryLimit === undefined },
    {
      ...options,
      tellParent,
      usesPipes,
      configuration: { ...memo, atStart, read, hasDefaultData: own.data === undefined },
    },
    context,
  );
}

/**
 * A container or a service manager runs the node in the foreground, and states all settings, so a removed setting must take
 * effect there. A detached start has no such definition from which a lost setting would return.
 */
function droppedSettingsError(dropped: string): ProaError {
  return new ProaError("USAGE", `This start omits settings of the last start: ${dropped}`, {
    hint: "add --existing to keep them, or --reset-settings to drop them",
  });
}

/** The parser is large, so it is loaded only if there is a configuration file. */
async function configFile(options: StartRequest, { env }: Context): Promise<ConfigFile | null> {
  if ((options.config ?? env["PROA_CONFIG"] ?? "") === "") return null;
  return (await import("../../config/config_file.ts")).configFileOf(options, env);
}
