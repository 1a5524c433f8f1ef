/** `Client.deployments` and `Client.rollback`. */
import { prefixEnd } from "../../lib/bytes/key_order.ts";
import { annotationIn } from "../annotations.ts";
import { wrongType } from "../arguments.ts";
import type { CallOptions, MessageOptions } from "../calls.ts";
import { HistoryPin } from "../history_pin.ts";
import { type DeploymentStatus, listDeployments } from "../keys/deployments.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { bytesOf } from "../keys/key_value.ts";
import { readDeployments } from "../keys/types.ts";
import { invalidCall, NotAppliedError, UnknownOutcomeError } from "../outcomes.ts";
import type { ClientClock } from "../rpc/router.ts";
import type { Conflict } from "./conflicts.ts";
import { changedNames } from "./plan.ts";
import { chooseDeployment, restoreDeployment, type RollbackClient } from "./rollback.ts";

/** An apply that the cluster keeps. */
export interface Deployment {
  /** The prefix of the apply. */
  readonly prefix: string;
  /** Counts the deployments of the prefix, from 1. */
  readonly number: number;
  /** The keys of the prefix can be read at this revision, also after a compaction. */
  readonly revision: number;
  /** Whether the deployment is in effect, and otherwise what has ended it. */
  readonly status: DeploymentStatus;
  /** The second of the apply, in milliseconds since 1970; null if it is unknown. */
  readonly timeMs: number | null;
  /** The user who made the apply. Null if the cluster has no users. */
  readonly author: string | null;
  /** Why the apply was made. Absent if it had no message. */
  readonly message?: string;
}

/** The options of `rollback`. */
export interface RollbackOptions extends CallOptions, MessageOptions {
  /** The number of the deployment to restore. Default: the deployment that the one in effect has replaced. */
  readonly deployment?: number | undefined;
  /** Returns the differences, and writes nothing. Fails as the rollback would, but checks no quota, alarm or write permission. */
  readonly dryRun?: boolean | undefined;
  /** False overwrites the keys that differ from the deployment in effect, instead of rejecting with the reason `hotfix`. */
  readonly failOnHotfix?: boolean | undefined;
}

/** What a rollback has changed, or in a dry run, would change. The names are relative to the prefix, and sorted. */
export interface RollbackResult {
  /** The number of the restored deployment. */
  readonly deployment: number;
  /** The revision of the changes. Without changes, and in a dry run, the revision that was compared. */
  readonly revision: number;
  /** The names of the keys and nulls that only the restored deployment has. */
  readonly added: readonly string[];
  /** The names of the keys whose values or types differed. */
  readonly changed: readonly string[];
  /** The names of the keys and nulls that the restored deployment lacks. */
  readonly deleted: readonly string[];
  /** The last write of each of these keys that differed from the deployment in effect. Null if they could not be read. */
  readonly hotfixes: readonly Conflict[] | null;
}

type DeploymentClient = RollbackClient & Pick<KeyStore, "checkOptions">;

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** See `Client.deployments`. */
export async function deploymentsIn(
  client: DeploymentClient,
  prefix: string,
  options: CallOptions,
): Promise<readonly Deployment[]> {
  client.checkOptions("deployments", options);
  const start = prefixBytes(prefix);
  const listed = listDeployments(await readDeployments(client, { start, end: prefixEnd(start) }, options));
  return listed.map(({ prefix: own, number, revision, status, second, author, message }) => ({
    prefix: utf8.decode(own),
    number,
    revision,
    status,
    timeMs: second === null ? null : 1000 * second,
    author: author || null,
    ...(message !== "" && { message }),
  }));
}

/** See `Client.rollback`. */
export async function rollBack(
  ports: { readonly client: DeploymentClient; readonly clock: ClientClock },
  prefix: string,
  options: RollbackOptions,
): Promise<RollbackResult> {
  ports.client.checkOptions("rollback", options);
  const start = prefixBytes(prefix);
  const { deployment: number, dryRun = false, failOnHotfix } = options;
  if (number !== undefined && !(Number.isSafeInteger(number) && number > 0))
    throw invalidCall("Cannot roll back: deployment is not a positive integer");
  const request = { dryRun, failOnHotfix, message: annotationIn(options)?.message };
  const limits = new HistoryPin().add({ timeoutMs: options.timeoutMs, signal: options.signal });
  const chosen = await chooseDeployment(ports.client, { prefix: start, number, action: "roll back" }, limits);
  const deployment = chosen.target.number;
  const outcome = await restoreDeployment(ports, chosen, request, limits).catch((error: unknown) => {
    if (!(error instanceof UnknownOutcomeError)) throw error;
    throw error.with({ hint: `repeat it with deployment: ${deployment}, or it may go back twice` });
  });
  const { revision } = outcome;
  if (outcome.kind === "refused") {
    const { refusal } = outcome;
    throw new NotAppliedError("PRECONDITION_FAILED", `Cannot roll back: ${refusal.problem}`, {
      reason: refusal.reason,
      revision,
      hint: "hint" in refusal ? refusal.hint : "pass failOnHotfix: false to overwrite them",
    });
  }
  const { plan, hotfixes } = outcome.kind === "done" ? outcome : { plan: null, hotfixes: null };
  const nameOf = (key: Uint8Array): string => utf8.decode(key.subarray(start.length));
  return {
    deployment,
    revision,
    ...changedNames(plan, nameOf),
    hotfixes: hotfixes?.map((write) => ({ ...write, key: nameOf(write.key) })) ?? null,
  };
}

function prefixBytes(prefix: string): Uint8Array {
  if (typeof prefix !== "string") throw wrongType("prefix", "a string", prefix);
  return bytesOf(prefix);
}
