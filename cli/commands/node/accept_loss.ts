/** `proa node repair --accept-loss`. Unlike a repair, it may lose acknowledged writes, so a script must pass `--yes`. */
import type { EndpointFailure } from "../../../src/api/endpoints.ts";
import type { NodeReport } from "../../../src/api/node_status.ts";
import { nullIfFailed, proa, ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { nodesWith } from "../../../src/lib/messages/phrases.ts";
import { sleep } from "../../../src/lib/async/sleep.ts";
import { acceptLoss, type LossReport, type LossRequest, type PossibleLoss } from "../../../src/recovery/accept_loss.ts";
import { type ClusterAccess, clusterSource } from "../../../src/recovery/cluster_source.ts";
import { readStartRecord, updateStartRecord } from "../../../src/server/start_record.ts";
import { defaultSpace, previousRelease } from "../../../src/wire/mod.ts";
import type { Context } from "../../context.ts";
import { canAsk, requireConfirmation } from "../../input/confirmation.ts";

export interface Peers extends ClusterAccess {
  /** The statuses of the node's own cluster, and the endpoints that gave none. */
  readonly survey: (space: string) => Promise<{
    readonly reports: readonly NodeReport[];
    readonly silent: readonly (EndpointFailure & { readonly endpoint: string })[];
  }>;
  /** The status of the node itself, if it runs and gives it. */
  readonly ownStatus: (space: string) => Promise<readonly NodeReport[]>;
}

export interface LossCommand {
  readonly directory: string;
  readonly id: number;
  /** Null if no other member is known. */
  readonly connect: (() => Promise<Peers>) | null;
  readonly stopNode: () => Promise<void>;
  /** The last line of the output. */
  readonly next: string;
  readonly yes: boolean;
}

/** A member that another run of this command is stopping responds with errors for a moment. Milliseconds. */
const stoppingMs = 1000;

export async function endWait(command: LossCommand, { runtime, output }: Context): Promise<void> {
  const { directory, next, yes } = command;
  const record = unlessFailed(() => readStartRecord(directory));
  const result = await acceptLoss({
    runtime,
    directory,
    ...questionsTo(command),
    recordedLevel: record?.level ?? 0,
    recordPeers:
      record &&
      ((addresses) => {
        // The node may have updated the record until it stopped.
        const peers = new Set([...(readStartRecord(directory)?.peers ?? []), ...addresses]);
        if (peers.size > 0) updateStartRecord(directory, { peers: [...peers] });
      }),
    async stopNode(report) {
      if (!yes && !canAsk(output)) {
        throw new ProaError("USAGE", `Cannot accept a loss without --yes: ${linesOf(report).join("; ")}`, {
          hint: [
            "nothing was changed; to continue anyway: ",
            proa`node repair --accept-loss --data ${directory} --yes`,
          ],
        });
      }
      if (!yes) await requireConfirmation([...linesOf(report), "Give up these writes?"].join("\n"));
      await command.stopNode();
    },
  });
  const { id, accepted, refilled, old_data: oldData } = result;
  const state =
    accepted.length > 0
      ? "has already accepted this loss"
      : refilled.length > 0
        ? "loses no write"
        : "waits in no space";
  const end =
    oldData === null
      ? [`node ${id} ${state}; nothing was changed`]
      : [`node ${id} votes again, for the newest log that it can reach; its old data is in ${oldData}`, next];
  output.confirmation(result, [...linesOf(result), ...end].join("\n"));
}

/** A member that runs may have the writes, so only one that cannot be reached counts as gone. */
function questionsTo({ connect, id }: LossCommand): Pick<LossRequest, "survey" | "spaceNames"> {
  if (connect === null) return { survey: () => Promise.resolve([]), spaceNames: () => Promise.resolve([]) };
  let connecting: Promise<Peers> | undefined;
  const peers = (): Promise<Peers> => (connecting ??= connect());
  const ask = async (space: string): Promise<readonly NodeReport[]> => {
    const { survey, ownStatus } = await peers();
    const [{ reports, silent }, own] = await Promise.all([survey(space), ownStatus(space)]);
    // A node that has not applied the creation of a space knows no such name. A relayed status replaces a direct one.
    const causes = ["certificate", "denied", ...(space === defaultSpace ? ["rejected"] : [])];
    const isCovered = (endpoint: string): boolean =>
      reports
        .flatMap(({ servers }) => servers)
        .some(
          (server) =>
            server.service === endpoint && (server.id === id || reports.some(({ node_id }) => node_id === server.id)),
        );
    const refusal = silent.find(
      ({ cause = "", rejection, endpoint }) =>
        (causes.includes(cause) || rejection !== undefined) && !isCovered(endpoint),
    );
    if (refusal !== undefined) {
      const code = refusal.cause === "denied" ? "UNAUTHORIZED" : "PRECONDITION_FAILED";
      throw new ProaError(code, `${refusal.endpoint}: ${refusal.reason}`);
    }
    return [...reports.filter(({ node_id }) => node_id !== id), ...own];
  };
  return {
    survey: async (space) =>
      (await ask(space).catch(nullIfFailed)) ?? sleep(stoppingMs).then(() => ask(space).catch(throwRefusal)),
    spaceNames: async () =>
      (await clusterSource("stale", { ...(await peers()), timeoutMs: stoppingMs })
        .otherSpaces()
        .catch(nullIfFailed)) ?? [],
  };
}

function throwRefusal(error: unknown): never {
  if (!(error instanceof ProaError)) throw error;
  const reason = `a member runs and may have the writes, but does not give its status (${error.message})`;
  const isDenied = error.code === "UNAUTHORIZED" || error.code === "FORBIDDEN";
  const first = isDenied
    ? "Repeat the command with credentials that the member accepts, such as --user root. Or stop"
    : "Stop";
  throw new ProaError("PRECONDITION_FAILED", `Cannot accept the loss: ${reason}`, {
    cause: error,
    hint:
      `nothing was changed. ${first} the ` +
      "member, repeat the command, and start the member before this node: running nodes compare their logs themselves. " +
      "If the member waits too, stop all nodes, run the command on each, and start them together",
  });
}

function linesOf(report: LossReport): readonly string[] {
  const { id, silent, also_waiting: alsoWaiting, raised_level: level } = report;
  const lines = [
    ...report.accepted.map((loss) => lossText(loss, id)),
    ...report.refilled.map((space) => `space ${space} loses nothing: its other voters refill this node`),
    ...report.waiting.map(
      (space) =>
        `space ${space} still needs one of its other voters, because this node's log is from before they joined`,
    ),
  ];
  if (silent.length > 0)
    lines.push(
      `${nodesWith(silent, "does", "do")} not respond; a member that runs when this node starts keeps its writes`,
    );
  const awaited = silent.filter((member) => report.accepted.some(({ kept_from: holder }) => holder === member));
  if (awaited.length > 0)
    lines.push(
      `start node ${awaited.join(" and node ")} too; to give up a kept log instead, run this command a second time`,
    );
  if (alsoWaiting.length > 0)
    lines.push(`${nodesWith(alsoWaiting, "waits", "wait")} too; run this command there as well`);
  if (level !== null)
    lines.push(
      `the cluster rises to feature level ${level}, so that no revision repeats; ${previousRelease} cannot run on it`,
    );
  return lines;
}

function lossText({ space, last_index: last, lost_index: lost, kept_from: holder }: PossibleLoss, id: number): string {
  const kept = `keeps the log of ${holder === id ? "this node" : `node ${holder}`}`;
  const known = lost > last ? `; this node had stored at least the entries up to ${lost}` : "";
  return `space ${space} loses the writes after log entry ${last}${lost > last ? "" : ", if there are any"}, and ${kept}${known}`;
}
