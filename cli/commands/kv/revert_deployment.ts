/** Implements `proa kv diff` and `proa kv revert` for the deployments of a prefix, which need no revision numbers. */
import { libraryClient } from "../../client/library.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { parseBound } from "../../input/key_encoding.ts";
import { kebabCase } from "../../parser/command.ts";
import type { WithPrefix } from "../../parser/key_prefix.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { RequestOf } from "../index.ts";
import { hotfixesJson, reportHotfixes, reportRefusedHotfixes } from "./apply_hotfixes.ts";
import { changesOf, differenceCount } from "./apply_report.ts";
import { type Change, printChanges } from "./changes.ts";
import { kvCommand, messageOption } from "./hints.ts";
import { eventBytesOf, warnOfLargeRevision } from "./large_revision.ts";
import { isInteractive, printUndo } from "./undo.ts";
import type { ReviewedPlan } from "../../../src/client/apply/apply.ts";
import { InnerPrefixes, ownPart } from "../../../src/client/apply/owners.ts";
import { isManaged } from "../../../src/client/apply/plan.ts";
import type { Refusal } from "../../../src/client/apply/refusals.ts";
import { type ChosenDeployment, chooseDeployment, restoreDeployment } from "../../../src/client/apply/rollback.ts";
import type { Client } from "../../../src/client/client.ts";
import { numberAt, numbered } from "../../../src/client/keys/deployments.ts";
import { differences } from "../../../src/client/keys/differences.ts";
import { UnknownOutcomeError } from "../../../src/client/outcomes.ts";
import { commandsIn, isCommand } from "../../../src/lib/messages/connected_command.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";

type DiffRequest = WithPrefix<RequestOf<"kv diff">>;
type RevertRequest = WithPrefix<RequestOf<"kv revert">>;

/** Whether the request names a deployment, or a prefix and no point of its history. */
export function meansDeployment(request: DiffRequest | RevertRequest): boolean {
  const { prefix, key, start, end, rev, at, until, deployment = [] } = request;
  return (
    [deployment].flat().length > 0 ||
    (prefix !== undefined && (key ?? start ?? end ?? rev ?? at ?? until) === undefined)
  );
}

export async function diffDeployments(request: DiffRequest, context: Context): Promise<void> {
  const [first, second, third] = request.deployment;
  if (third !== undefined) throw usageError("kv diff", "--deployment is given more than twice");
  using client = libraryClient(context);
  const { deployed, target, prefixes } = await choose(client, request, { subcommand: "diff", number: first });
  const other =
    second === undefined ? null : (await choose(client, request, { subcommand: "diff", number: second })).target;
  const span = { from: target.revision, until: other?.revision ?? (await client.revision()) };
  const innerBefore = new InnerPrefixes(prefixes, deployed.prefix, span.from);
  const innerAfter = new InnerPrefixes(prefixes, deployed.prefix, span.until);
  async function* changes(): AsyncGenerator<Change, void, void> {
    for await (const whole of differences(client, { prefix: deployed.prefix }, span)) {
      const change = ownPart(whole, { before: innerBefore, after: innerAfter });
      if (change === null) continue;
      // A key with a lease is no part of a deployment.
      const [before = null, after = null] = [change.before, change.after].map((one) =>
        one && isManaged(one) ? one : null,
      );
      if ((before ?? after) !== null || (change.before ?? change.after) === null) yield { ...change, before, after };
    }
  }
  context.output.note(
    `from deployment ${target.number} to ${other === null ? "the current keys" : `deployment ${other.number}`}`,
  );
  const fields = { ...span, from_deployment: target.number, until_deployment: other?.number };
  const count = await printChanges(changes(), { output: context.output, fields, keysOnly: request.keysOnly });
  if (request.exitCode && count > 0)
    throw new ProaError("CHECK_FAILED", `${count} keys differ from deployment ${target.number}`);
}

export async function revertDeployment(request: RevertRequest, context: Context): Promise<void> {
  const { dryRun, message, values, noFailOnHotfix } = request;
  const { output } = context;
  using client = libraryClient(context);
  const chosen = await choose(client, request, { subcommand: "revert", number: request.deployment });
  const deployment = chosen.target.number;
  const repeat = (...options: readonly string[]) =>
    kvCommand("revert", request, ["--deployment", deployment, ...messageOption(request), ...options]);
  const ports = { client, clock: systemPlatform.clock };
  const outcome = await restoreDeployment(ports, chosen, { dryRun, message, failOnHotfix: !noFailOnHotfix }, {}).catch(
    (error: unknown) => {
      if (!(error instanceof UnknownOutcomeError)) throw error;
      const again = noFailOnHotfix ? repeat("--no-fail-on-hotfix") : repeat();
      throw error.with({ hint: ["either all keys were reverted or none; this command is safe to repeat: ", again] });
    },
  );
  const { revision } = outcome;
  if (outcome.kind !== "done" && outcome.kind !== "refused")
    return output.confirmation({ deployment, revision }, `restored rev=${revision} deployment=${deployment}`);
  if (dryRun) {
    reportHotfixes(outcome, true, context);
    output.note(`would restore deployment ${deployment}`);
    const fields = { dry_run: true, deployment, revision, ...hotfixesJson(outcome) };
    await printChanges(flattened(changesOf({ ...outcome, client }, values)), { output, fields, keysOnly: !values });
  } else if (outcome.kind === "done") reportRestored(outcome, { chosen, request }, context);
  else if (outcome.refusal.reason === "hotfix") reportRefusedHotfixes(outcome, context);
  if (outcome.kind === "refused") throw refusalError(outcome.refusal, revision, repeat("--no-fail-on-hotfix"));
}

async function* flattened<T>(parts: AsyncIterable<readonly T[]>): AsyncGenerator<T, void, void> {
  for await (const part of parts) yield* part;
}

function refusalError(refusal: Refusal, revision: number, overwrite: ReturnType<typeof kvCommand>): ProaError {
  const { reason, problem } = refusal;
  const remedy = "hint" in refusal ? refusal.hint : ["to overwrite them: ", overwrite];
  return new ProaError("PRECONDITION_FAILED", `Cannot revert: ${problem}`, {
    hint: ["nothing was written; ", ...(typeof remedy === "string" ? [remedy] : remedy)],
    reason,
    revision,
  });
}

function reportRestored(
  outcome: ReviewedPlan & { readonly revision: number },
  { chosen, request }: { readonly chosen: ChosenDeployment; readonly request: RevertRequest },
  context: Context,
): void {
  const { plan, revision, hotfixes } = outcome;
  const deployment = chosen.target.number;
  const deleted = plan.changes.filter(({ fate }) => fate === "deleted").length;
  const restored = differenceCount(plan) - deleted;
  const eventBytes = plan.changes.reduce((sum, { key, put }) => sum + eventBytesOf(key, put?.value.length ?? null), 0);
  warnOfLargeRevision(eventBytes, context);
  reportHotfixes(outcome, false, context);
  context.output.confirmation(
    { deployment, restored, deleted, revision, ...hotfixesJson(outcome) },
    `restored ${restored} keys, deleted ${deleted} rev=${revision} deployment=${deployment}`,
  );
  if (restored + deleted === 0 && request.deployment === undefined)
    noteCommand(
      [`deployment ${deployment} has the same keys; to go further back: `, kvCommand("revert", request, [])],
      context,
    );
  if (revision === plan.revision || !isInteractive(context)) return;
  const replaced = numbered(chosen.deployed, numberAt(chosen.deployed));
  // No deployment has the hotfixes.
  if (replaced === null || hotfixes?.length !== 0) printUndo(request, { from: revision - 1, until: revision }, context);
  else noteCommand(["undo: ", kvCommand("revert", request, ["--deployment", replaced.number])], context);
}

async function choose(
  client: Client,
  request: DiffRequest | RevertRequest,
  { subcommand, number }: { readonly subcommand: "diff" | "revert"; readonly number: number | undefined },
): Promise<ChosenDeployment> {
  const { prefix: text, keyEncoding: encoding } = request;
  if (text === undefined) throw usageError(`kv ${subcommand}`, "--deployment needs --prefix");
  const given: Readonly<Record<string, unknown>> = { ...request };
  const other = otherOptions.find((name) => given[name] !== undefined && given[name] !== false);
  if (other !== undefined) {
    const name = other === "key" ? "a key" : `--${kebabCase(other)}`;
    const problem =
      number === undefined ? `${name} needs --at or --rev` : `--deployment and ${name} are mutually exclusive`;
    throw usageError(`kv ${subcommand}`, problem);
  }
  const prefix = parseBound({ text, encoding, verb: subcommand });
  return chooseDeployment(client, { prefix, number, action: subcommand }, {}).catch((error: unknown) => {
    if (!(error instanceof ProaError) || number !== undefined || !["NOT_FOUND", "UPGRADE_NEEDED"].includes(error.code))
      throw error;
    if (
      commandsIn(error.hintParts).some((command) => isCommand(command, "kv diff") || isCommand(command, "kv history"))
    )
      throw error;
    const byTime = ["; to see the changes of the last ten minutes: ", kvCommand("diff", request, ["--at", "10m"])];
    throw error.with({ hint: [...error.hintParts, ...byTime] });
  });
}

const otherOptions = [
  "key",
  "start",
  "end",
  "rev",
  "at",
  "until",
  "noAtomic",
  "asDeployment",
  "ignoreMissing",
] as const;
