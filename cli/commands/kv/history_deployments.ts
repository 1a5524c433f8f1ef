/** Implements `proa kv history --deployments`, and marks the deployments among the revisions of a prefix. */
import { libraryClient } from "../../client/library.ts";
import type { Context } from "../../context.ts";
import { parseBound } from "../../input/key_encoding.ts";
import { escapeBytes } from "../../output/escape.ts";
import { localTimeText } from "../../output/local_time.ts";
import { jsonLine, out, stdoutIsTerminal } from "../../output/output.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import type { HistoryFilters, HistoryRequest } from "./history_revisions.ts";
import { authorText, messageText, statusTexts } from "./writers.ts";
import { noDeploymentsError } from "../../../src/client/apply/rollback.ts";
import { deploymentJson, type ListedDeployment, listDeployments } from "../../../src/client/keys/deployments.ts";
import { readDeployments } from "../../../src/client/keys/types.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { compareBytes, prefixEnd } from "../../../src/lib/bytes/key_order.ts";
import { instantOf, timeText } from "../../../src/lib/time/moment.ts";

const action = "list the deployments";

export async function printDeployments(
  request: HistoryRequest,
  filters: HistoryFilters,
  context: Context,
): Promise<void> {
  const { prefix: text, keyEncoding: encoding, consistency, limit } = request;
  const { output } = context;
  if (text === undefined) throw usageError("kv history", "--deployments needs --prefix");
  if (request.diff) {
    const hint = "kv diff compares two deployments, each given with --deployment";
    throw usageError("kv history", "--deployments and --diff are mutually exclusive", hint);
  }
  const prefix = parseBound({ text, encoding, verb: "history" });
  using client = libraryClient(context);
  const prefixes = await readDeployments(client, { start: prefix, end: prefixEnd(prefix) }, { consistency });
  const kept = listDeployments(prefixes);
  if (kept.length === 0) throw await noDeploymentsError(client, { prefix, prefixes, action }, {});
  const matching = kept.filter(filterOf(request, filters));
  if (matching.length === 0) throw new ProaError("NOT_FOUND", `Cannot ${action}: no kept deployment matches`);
  const listed = matching.slice(0, limit);
  const below = listed.length < matching.length ? listed.at(-1)?.revision : undefined;
  if (output.mode === "jsonl") out(listed.map((one) => jsonLine(deploymentJson(one))).join(""));
  else
    output.result({ deployments: listed.map(deploymentJson), more: below !== undefined, below }, () =>
      stdoutIsTerminal() ? deploymentsTable(listed, prefix) : listed.map(deploymentLine).join(""),
    );
  if (below !== undefined) output.note(`older deployments follow: continue with --below ${below}`);
}

/** As in the list of changes, a deployment whose time is unknown passes `--since`. */
function filterOf(
  { since, author }: HistoryRequest,
  { after, below }: HistoryFilters,
): (one: ListedDeployment) => boolean {
  const firstSecond = typeof since === "object" ? Math.floor(instantOf(since, Date.now()) / 1000) : 0;
  return (one) =>
    one.revision > (after ?? 0) &&
    one.revision < (below ?? Infinity) &&
    (one.second ?? Infinity) >= firstSecond &&
    one.author === (author ?? one.author);
}

function deploymentsTable(listed: readonly ListedDeployment[], selected: Uint8Array): string {
  const hasOthers = listed.some(({ prefix }) => compareBytes(prefix, selected) !== 0);
  const rows = listed.map(({ prefix, number, status, check, revision, second, author, message }) => [
    ...(hasOthers ? [escapeBytes(prefix)] : []),
    String(number),
    statusTexts[status] + (check === "failed" ? ", check failed" : ""),
    String(revision),
    second === null ? "-" : localTimeText(1000 * second),
    authorText(author || null),
    message === "" ? "-" : messageText(message),
  ]);
  return table(
    [...(hasOthers ? ["PREFIX"] : []), "DEPLOYMENT", "STATUS", "REVISION", "TIME", "AUTHOR", "MESSAGE"],
    rows,
  );
}

function deploymentLine({ prefix, number, status, revision, second, author, message }: ListedDeployment): string {
  const origin = [second === null ? "-" : timeText(1000 * second), author === "" ? "-" : authorText(author)];
  return `${[number, status, revision, ...origin, escapeBytes(prefix), message === "" ? "-" : messageText(message)].join("\t")}\n`;
}
