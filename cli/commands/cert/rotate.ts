/** `proa cert rotate`: starts the rotation of the cluster's CA, and waits for it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Json } from "../../../src/api/types.ts";
import type { Context } from "../../context.ts";
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import type { RequestOf } from "../index.ts";
import { durationText } from "../../../src/lib/duration.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { splitPem } from "../../../src/net/tls/pem.ts";
import { Admin } from "../../../src/client/admin.ts";
import { nodesText } from "../../../src/lib/phrases.ts";
import { rotationCommand } from "../../../src/lib/rotation_advice.ts";
import { rememberHosts, withKnownHosts } from "../../client/node_hosts.ts";

type CaStatus = Json<"caStatus">;

interface ClusterFeatures {
  readonly hasUsers: boolean;
  readonly hasClusterKey: boolean;
}

const timeoutMsDefault = 60_000;
const attemptMs = 5000;
const pollMs = 200;
/** A rotation that takes longer names the members that it waits for. */
const quietMs = 5000;
const wayBack =
  "stop such a node, copy pki/ca.crt and pki/ca.key from another node's data directory into its own, " +
  "keeping the owner, and start it";

export async function rotate({ overlap = 0, force, yes }: RequestOf<"cert rotate">, context: Context): Promise<void> {
  const { output, globals } = context;
  const before = await adminOf(context).ca();
  const { transport, servers } = await adminOf(context).status();
  rememberHosts([{ servers }], context);
  const features = { hasUsers: (await adminOf(context).auth()).enabled, hasClusterKey: transport.key !== null };
  const replace = (before.previous ?? before).fingerprint;
  const question =
    overlap === 0
      ? "End the CA, and with it all client certificates, join tokens and access tokens?"
      : `End all join tokens now, and the CA with all client certificates and access tokens after an overlap of ${durationText(overlap)}?`;
  await confirmAtTerminal({ yes }, output, () => question);
  const deadline = performance.now() + (globals.timeoutMs ?? timeoutMsDefault);

  let noteAt = performance.now() + quietMs;
  let status: CaStatus | null = null;
  let failure: ProaError | null = null;
  // A forced rotation gives up on a node only after the overlap. The command does not wait for one that was left out before.
  const absent = force && overlap > 0 ? before.missed_by : [];
  const isDone = ({ previous, waiting_for: waiting }: CaStatus): boolean =>
    (previous === null || overlap > 0) && waiting.every((id) => absent.includes(id));
  for (; status === null || !isDone(status); await sleep(pollMs)) {
    if (performance.now() > deadline) {
      if (status !== null) noteEffects(status, features, context);
      throw status === null && failure !== null ? failure : unfinishedError(status, { force, overlap });
    }
    try {
      // A new client reads the certificate files again.
      const admin = new Admin(() => clientOf(context, { deadline: performance.now() + attemptMs }));
      status = await (status === null ? admin.rotateCa({ replace, overlap_ms: overlap, force }) : admin.ca());
    } catch (error) {
      if (!(error instanceof ProaError) || error.reason === "other_cluster") throw error;
      if (status !== null && overlap === 0 && error.exit === 8 && failure?.exit === 8) {
        output.note(
          "the old CA has ended, and with it the credentials of this command; check each node with proa doctor",
        );
        return report(
          { ...status, ca: splitPem(status.ca)[0] ?? "", previous: null, waiting_for: [] },
          features,
          context,
        );
      }
      if (status === null && (error.code === "UPGRADE_NEEDED" || ![3, 4].includes(error.exit))) throw error;
      failure = error;
      continue;
    }
    failure = null;
    if (performance.now() > noteAt && status.waiting_for.length > 0) {
      output.note(withKnownHosts(`waiting for ${nodesText(status.waiting_for)}`, context));
      noteAt = Infinity;
    }
  }
  for (const id of status.waiting_for)
    output.note(withKnownHosts(`node ${id} is left out unless it returns during the overlap`, context));
  report(status, features, context);
}

function report(status: CaStatus, features: ClusterFeatures, context: Context): void {
  const { fingerprint, previous } = status;
  const old = previous === null ? "the old CA has ended" : `the old CA is trusted until ${previous.ends_at}`;
  const isExposed = status.exposed_to.length > 0;
  if (!isExposed) context.output.confirmation(status, `ok the new CA is ${fingerprint.slice(0, 16)}…, and ${old}`);
  noteEffects(status, features, context);
  if (!isExposed) return;
  const hint = [
    `replace the new CA too${previous === null ? "" : ", once this rotation has ended"}: `,
    rotationCommand({ force: status.missed_by.length > 0 }),
  ];
  throw new ProaError("CHECK_FAILED", `The CA is still exposed: ${exposureText(status)}`, { applied: "yes", hint });
}

/** A rotation that has begun has these effects even if the command fails. */
function noteEffects({ previous, missed_by: missing }: CaStatus, features: ClusterFeatures, { output }: Context): void {
  output.note("all earlier join tokens have ended");
  if (features.hasUsers)
    output.note(
      previous === null
        ? "all earlier access tokens have ended; etcd clients that use a password must sign in again"
        : "all access tokens end with the old CA; etcd clients that use a password must then sign in again",
    );
  output.note(
    "clients on other machines need the new CA and new certificates; on a host, run: proa context export --for USER",
  );
  output.note("without --for, the file holds the credentials of root");
  if (missing.length > 0)
    output.note(withKnownHosts(`${nodesText(missing)} missed the rotation: ${wayBack}`, { output }));
  if (features.hasClusterKey)
    output.note(
      "proa: warning: the cluster key stays valid; to replace it too, stop all nodes and give them a new key file",
    );
}

function exposureText({ exposed_to: exposed, missed_by: missing }: CaStatus): string {
  const removed = exposed.filter((id) => !missing.includes(id));
  if (removed.length > 0) return `${nodesText(removed)} left during the rotation, and may have the key of the new CA`;
  return `${nodesText(exposed)} missed the end of the old CA, and may pass the new key to a holder of the old key`;
}

/** The error at the timeout. `status` is the latest that the cluster reported. */
export function unfinishedError(
  status: CaStatus | null,
  { force, overlap }: { readonly force: boolean; readonly overlap: number },
): ProaError {
  const waiting = status?.waiting_for ?? [];
  const subject = waiting.length === 0 ? "the cluster" : nodesText(waiting);
  if (status?.previous === null) {
    const next =
      status.exposed_to.length > 0
        ? `${exposureText(status)}, so rotate once more, with an overlap`
        : "repeating this command would start another rotation";
    return new ProaError(
      "WAIT_TIMEOUT",
      `The old CA has ended, but ${subject} did not confirm that before the timeout`,
      {
        applied: "yes",
        hint: `a node that is down or cut off drops the old CA when it reaches the leader; ${next}`,
      },
    );
  }
  const leftOut = overlap > 0 ? "nodes that are still missing after the overlap are left out, but " : "";
  return new ProaError("WAIT_TIMEOUT", `The rotation waits for ${subject}, and both CAs are still trusted`, {
    applied: "yes",
    hint: force
      ? `${leftOut}every space needs a majority with new certificates: start the missing nodes, and the rotation continues`
      : [
          "it continues when all nodes run; remove a node that is lost with ",
          proa`cluster remove ${String(waiting[0] ?? "ID")}`,
          ", or leave it out with ",
          rotationCommand({ overlap: overlap === 0 ? null : durationText(overlap), force: true }),
        ],
  });
}
