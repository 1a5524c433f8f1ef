/** `proa cert rotate`: starts the rotation of the cluster's CA, and waits until only clients or a deadline hold it up. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Json } from "../../../src/api/types.ts";
import type { Context } from "../../context.ts";
import { adminOf } from "../../client/admin.ts";
import { clientOf } from "../../client/client.ts";
import { confirmAtTerminal, isInteractive } from "../../input/confirmation.ts";
import type { RequestOf } from "../index.ts";
import { rotationNeedsOverlapError, rotationNeedsUpgradeError } from "../../../src/api/rotation_level.ts";
import { durationText } from "../../../src/lib/time/duration.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";
import { splitPem } from "../../../src/net/tls/pem.ts";
import { completePaths } from "../../../src/net/tls/files.ts";
import { isHostCertificate } from "../../../src/client/context/files.ts";
import { tlsPathsOf } from "../../client/security.ts";
import { Admin } from "../../../src/client/admin.ts";
import type { RotationFlags } from "../../../src/lib/messages/rotation_advice.ts";
import { featureLevels } from "../../../src/wire/mod.ts";
import { knownNodesText, rememberHosts } from "../../client/node_hosts.ts";
import { type ClusterFeatures, noteEffects, report, unfinishedError } from "./rotation_report.ts";
import { lastRotationText, repeatedRotationError, type RotationTarget, rotationTarget } from "./rotation_target.ts";

type CaStatus = Json<"caStatus">;

/** The flags of the command, with the whole fingerprint of the CA to end. */
interface Terms extends RotationFlags {
  readonly replace: string;
  readonly force: boolean;
  /** The rest of an earlier overlap, which a command without `--overlap` leaves unchanged. */
  readonly keptMs: number | undefined;
}

const timeoutMsDefault = 60_000;
const attemptMs = 5000;
const pollMs = 200;
/** The command names the members that it has waited for this long. */
const quietMs = 5000;
/** How long the command waits for the renewal of its own certificate, which may fail. */
const renewalMsMax = 15_000;

export async function rotate(request: RequestOf<"cert rotate">, context: Context): Promise<void> {
  const { overlap: overlapMs, force, yes } = request;
  const { output } = context;
  const before = await adminOf(context).ca();
  const { kind, fingerprint: replace } = rotationTarget(before, { replace: request.replace, overlapMs, force });
  const keptMs = kind === "continue" && overlapMs === undefined ? remainingOverlapMs(before) : undefined;
  const terms = { replace, overlapMs, force, keptMs };
  if (kind === "repeat" && (yes || !isInteractive(output))) throw repeatedRotationError(before, terms);
  const { transport, servers, level } = await adminOf(context).status();
  rememberHosts([{ servers }], context);
  const isGuarded = (level?.agreed ?? 0) >= featureLevels.renewal;
  const { enabled: hasUsers } = await adminOf(context).auth();
  if (overlapMs === undefined && before.previous === null && kind !== "ended") {
    if (hasUsers) await rejectPasswordLockout(terms, context);
    if (!isGuarded) await rejectLockout(before, terms, context);
  }
  if (isGuarded && overlapMs !== 0 && before.previous === null && kind !== "ended")
    await rejectLimitedCaller(before, context);
  const tokensEnd = !hasUsers || (isGuarded && before.previous !== null) ? null : isGuarded ? "atStart" : "withCa";
  const { spaces } = await adminOf(context).spaces();
  const features: ClusterFeatures = { tokensEnd, hasClusterKey: transport.key !== null };
  await confirmAtTerminal({ yes }, output, async () => questionOf(kind, before, terms, features));

  const status = await requestAndWait(requestFor(terms, isGuarded), { before, terms, features }, context);
  for (const id of status.waiting_for)
    output.note(`${knownNodesText([id], context)} is left out unless it returns before the old CA ends`);
  const isSameStep = status.previous?.fingerprint === before.previous?.fingerprint && status.ca === before.ca;
  report(status, isSameStep ? null : features, spaces.length > 1, context);
}

/** Undefined unless a rotation with a deadline is in progress. */
function remainingOverlapMs({ previous }: CaStatus): number | undefined {
  if (previous === null || previous.awaits_clients === true) return undefined;
  return Math.max(0, Date.parse(previous.ends_at) - Date.now());
}

/** Null if the command only waits. */
function requestFor({ replace, overlapMs, force, keptMs }: Terms, isGuarded: boolean): Json<"caRotation"> | null {
  if (keptMs !== undefined && !force) return null;
  // Compatibility (0.7.0): its nodes keep a deadline only if the request repeats that deadline.
  const sentMs = isGuarded ? overlapMs : (overlapMs ?? keptMs);
  return { replace, force, ...(sentMs !== undefined && { overlap_ms: sentMs }) };
}

/** Compatibility (0.7.0): its nodes take a request without an overlap for an overlap of 0. */
async function rejectLockout({ ca }: CaStatus, { replace, force }: Terms, context: Context): Promise<void> {
  const oldCa = certificateDetails(parseCertificate(splitPem(ca).at(-1) ?? "", "the CA")).name;
  const { certificates } = await adminOf(context).certificates();
  const users = certificates
    .filter(({ issuer, node, revoked_at }) => issuer === oldCa && node === null && revoked_at === null)
    .map(({ name }) => name ?? "");
  if (users.length > 0) throw rotationNeedsUpgradeError(replace, users, force);
}

/** The cluster refuses too, but only after the question. Compatibility (0.7.0): its nodes do not refuse. */
async function rejectPasswordLockout({ replace, force }: Terms, context: Context): Promise<void> {
  const { users } = await adminOf(context).users();
  const names = users.filter(({ password }) => password).map(({ name }) => name);
  if (names.length > 0) throw rotationNeedsOverlapError(replace, names, force);
}

/**
 * The cluster cannot refuse, because it cannot tell a host from a copy of that host's key. An overlap of 0 is not refused,
 * because it is meant to lock out every client, and may be urgent.
 */
async function rejectLimitedCaller(before: CaStatus, context: Context): Promise<void> {
  const paths = tlsPathsOf(context);
  // The node of this host replaces its certificate at the start.
  if (before.limits_caller !== true || isHostCertificate(paths && completePaths(paths).cert)) return;
  await context.authentication.keeper?.settle(); // the first refresh of a context may record its key
  if ((await adminOf(context).ca()).limits_caller !== true) return;
  const reason =
    "the cluster cannot renew the certificate of this command, which would lose the role root at the start";
  throw new ProaError("PRECONDITION_FAILED", `Cannot rotate the CA: ${reason}`, {
    hint: [
      "nothing was changed. On a host of the cluster, run ",
      proa`context export FILE --for root`,
      "; then run ",
      proa`context import FILE --replace`,
      " here, and repeat the command. Or rotate on that host",
    ],
  });
}

/** Null if the command takes nothing from any client that the rotation in progress would have left it. */
function questionOf(
  kind: RotationTarget["kind"],
  before: CaStatus,
  { overlapMs }: Terms,
  { tokensEnd }: ClusterFeatures,
): string | null {
  if (kind === "ended") return null;
  if (kind === "continue" && overlapMs === undefined) return null;
  const when =
    overlapMs === undefined
      ? "once the listed clients have renewed"
      : overlapMs === 0
        ? "now"
        : `after an overlap of ${durationText(overlapMs)}`;
  const tokens = tokensEnd === "withCa" ? "join tokens, access tokens" : "join tokens";
  const question =
    `End the CA ${when}, and with it all ${tokens} and certificates that were not renewed?` +
    (tokensEnd === "atStart" ? " Access tokens end now, which signs out etcd clients that use a password." : "");
  return kind === "repeat" ? `This starts another rotation: ${lastRotationText(before)}. ${question}` : question;
}

async function requestAndWait(
  body: Json<"caRotation"> | null,
  { before, terms, features }: { readonly before: CaStatus; readonly terms: Terms; readonly features: ClusterFeatures },
  context: Context,
): Promise<CaStatus> {
  const { output, globals } = context;
  const { force } = terms;
  const deadline = performance.now() + (globals.timeoutMs ?? timeoutMsDefault);
  let quietUntil = performance.now() + quietMs;
  let hasNamedMembers = false;
  let status: CaStatus | null = null;
  let failure: ProaError | null = null;
  const { keeper } = context.authentication;
  /** The result, while only the renewal of this command's own context is awaited. */
  let outcome: CaStatus | null = null;
  let renewalDeadline = Infinity;
  for (; performance.now() <= Math.min(deadline, renewalDeadline); await sleep(pollMs)) {
    const announcementCount = keeper?.announcementCount;
    try {
      // A new client reads the certificate files again.
      const admin = new Admin(() => clientOf(context, { deadline: performance.now() + attemptMs }));
      status = await (status === null && body !== null ? admin.rotateCa(body) : admin.ca());
    } catch (error) {
      if (!(error instanceof ProaError) || error.reason === "other_cluster") throw error;
      // The denial of a certificate has a reason, and a password outlasts the rotation.
      const hasLostToken =
        features.tokensEnd === "atStart" && error.code === "UNAUTHORIZED" && error.reason === undefined;
      if (status !== null && hasLostToken) {
        output.note("the rotation has begun, and has ended the token of this command; follow it with proa doctor");
        return { ...status, waiting_for: [] };
      }
      if (status !== null && !endsLater(status, terms) && error.exit === 8 && failure?.exit === 8) {
        output.note(
          "the old CA has ended, and with it the credentials of this command; check each node with proa doctor",
        );
        return { ...status, ca: splitPem(status.ca)[0] ?? "", previous: null, waiting_for: [], held_by: [] };
      }
      if (status === null && (error.code === "UPGRADE_NEEDED" || ![3, 4].includes(error.exit))) throw error;
      failure = error;
      continue;
    }
    failure = null;
    const { previous, waiting_for: waiting } = status;
    if (waiting.length === 0) quietUntil = performance.now() + quietMs;
    const isLate = performance.now() > quietUntil;
    if (previous === null && waiting.length === 0) return status;
    // A forced rotation gives up on a node only at its end, which the command does not wait for.
    const isAbsent = (id: number): boolean => force && (isLate || before.missed_by.includes(id));
    outcome = endsLater(status, terms) && waiting.every(isAbsent) ? status : null;
    // After an announcement, this machine may be among the holders.
    if (outcome !== null && keeper?.announcementCount === announcementCount) return outcome;
    renewalDeadline = outcome === null ? Infinity : Math.min(renewalDeadline, performance.now() + renewalMsMax);
    if (isLate && waiting.length > 0 && !hasNamedMembers) {
      output.note(`waiting for ${knownNodesText(waiting, context)}`);
      hasNamedMembers = true;
    }
  }
  if (outcome !== null) return outcome;
  if (status !== null) noteEffects(status, features, context);
  throw status === null && failure !== null ? failure : unfinishedError(status, terms);
}

/** Whether the old CA stays after the members have adopted the new CA. */
function endsLater(
  { previous, held_by: holders = [] }: CaStatus,
  { replace, keptMs, overlapMs = keptMs }: Terms,
): boolean {
  if (previous === null) return false;
  if (previous.fingerprint !== replace) return true;
  return overlapMs === undefined ? holders.length > 0 : overlapMs > 0;
}
