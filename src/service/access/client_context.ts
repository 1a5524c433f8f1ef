/** Tells a client what its context must follow: the CAs, the members, and the successor of its certificate. */
import type { Json } from "../../api/types.ts";
import { crc32 } from "../../lib/bytes/checksum.ts";
import { epochOf } from "../../lib/cluster/epoch.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { type Call, catchUp } from "../call.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { authorityIn, caRecord } from "../join/join_records.ts";
import { operation } from "../operation.ts";
import { auditChange } from "./audit.ts";
import { claimKey } from "./certificate_claims.ts";
import { signClient, trustedText, withChain } from "./certificate_issue.ts";
import { newestSerialOf } from "./certificate_json.ts";
import { updateListed } from "./certificate_list.ts";
import { machineName } from "./certificate_machines.ts";
import { type RenewalRequest, renewalStep, renewalTimeOf } from "./certificate_renewal.ts";
import { allowForLostRenewals } from "./lost_renewals.ts";
import { ownCasOf } from "./own_cas.ts";

interface Successor {
  readonly certificate: string;
  readonly dueAt: number;
}

/** Only the certificate of the connection is renewed, whichever user a password or token names. */
export const updateContext = operation<Json<"contextRequest">, Json<"clientContext">>({
  action: "update the context",
  need: "user",
  async run(call, { machine }) {
    const { context, caller } = call;
    const { certificate, lacksCertificate = false } = caller.credentials;
    const arrivedAt = context.platform.wallTime();
    await catchUp(call);
    await allowForLostRenewals(call);
    const successor =
      certificate === undefined || machine === undefined
        ? null
        : await renew(call, { certificate, machine: machineName(machine), arrivedAt });
    const cas = ownCasOf(context);
    const scheme = certificate !== undefined || lacksCertificate ? "https://" : "";
    const dueAt = successor?.dueAt ?? (certificate && renewalTimeOf(context, certificate)) ?? null;
    return {
      digest: contextDigest(context, certificate),
      endpoints: context.node.servers.map(({ service }) => scheme + service),
      ca: cas.length === 0 ? null : trustedText(cas),
      ended_cas: [...(authorityIn(context.node.records)?.ended ?? [])],
      certificate: successor?.certificate ?? null,
      renew_in_ms: dueAt === null ? null : Math.max(0, Math.ceil(dueAt - context.platform.wallTime())),
    };
  },
});

/**
 * Changes when {@link updateContext} has news for a client with `certificate`, or needs to hear from it. Nodes that have
 * applied the same entries in the same epoch agree on it. It verifies a signature only once for each certificate and CA.
 */
export function contextDigest(context: ServiceContext, certificate: ClientCertificate | null | undefined): string {
  return contextDigests(context)(certificate);
}

/** Returns {@link contextDigest} for many clients, and computes what they share once. Use it only within one turn. */
export function contextDigests(context: ServiceContext): (certificate: ClientCertificate | null | undefined) => string {
  const { node, platform } = context;
  const { level, term } = node.view(groupZero);
  const parts = [
    node.clusterId,
    level,
    epochOf(term), // an accepted loss may have taken what a client has reported
    ...ownCasOf(context).map(({ keyId }) => keyId),
    ...node.servers.map(({ service }) => service).sort(),
  ];
  const common = crc32(Buffer.from(parts.join()));
  const digestOf = (serial: string, isDue: boolean | ""): string =>
    (crc32(Buffer.from(`,${serial},${isDue}`), common) >>> 0).toString(16).padStart(8, "0");
  const withoutCertificate = digestOf("", "");
  const byChain = new Map<string, string>();
  return (certificate) => {
    if (!certificate) return withoutCertificate;
    return byChain.getOrInsertComputed(certificate.chainDigest, () => {
      const dueAt = renewalTimeOf(context, certificate);
      return digestOf(certificate.serialNumber, dueAt === null ? "" : dueAt <= platform.wallTime());
    });
  };
}

/**
 * A successor is signed only from a committed record, which this node has read after the commit together with the newest
 * revocations, users and CAs. A write that was decided from older records therefore yields nothing by itself.
 */
async function renew(call: Call, request: RenewalRequest): Promise<Successor | null> {
  const { context } = call;
  await claimKey(call);
  for (;;) {
    const { records } = context.node;
    const step = renewalStep(context, request);
    if (step.kind === "none") return null;
    if (step.kind === "store") {
      await updateListed(call, records, step.records);
      continue;
    }
    const { name, serial: firstSerial, renewedAt: signedAt, lifetimeMs } = step.record;
    const publicKey = context.platform.cryptography.publicKeyIn(request.certificate);
    const leaf = await signClient(context, { name, publicKey, signedAt, lifetimeMs, firstSerial });
    if (context.node.records.get(caRecord) !== records.get(caRecord)) continue;
    const fields = { serial: newestSerialOf(step.record), name, machine: request.machine };
    auditChange(context.access.audit, call.caller, { event: "certificate", change: "renew", ...fields });
    return { certificate: withChain(context, leaf), dueAt: signedAt + lifetimeMs / 2 };
  }
}
