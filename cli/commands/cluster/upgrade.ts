/** `proa cluster upgrade`: raises the feature level to the highest that a node supports. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal, isInteractive } from "../../input/confirmation.ts";
import { clientOf } from "../../client/client.ts";
import { survey } from "../../client/survey.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import type { RequestOf } from "../index.ts";
import { Admin } from "../../../src/client/admin.ts";
import { featuresBetween, supportedLevel } from "../../../src/wire/mod.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";

export async function upgrade({ dryRun: plan, yes }: RequestOf<"cluster upgrade">, context: Context): Promise<void> {
  const admin = new Admin(() => clientOf(context));
  const own = await admin.status();
  const { reports } = await survey(clientOf(context), endpointsOf(context));
  const before = Math.max(...[own, ...reports].map(({ level }) => level?.agreed ?? 0));
  const after = Math.max(...[own, ...reports].map(({ level }) => level?.known ?? 0));
  const adds = featuresBetween(before, after);
  const changed = !plan && after > before;
  // The leader makes the same check, but has no dry run.
  const blocking = own.servers.filter(
    ({ id }) => (reports.find(({ node_id }) => node_id === id)?.level?.known ?? 0) < after,
  );
  const wouldAsk = !yes && isInteractive(context.output);
  if ((plan || wouldAsk) && after > before && blocking.length > 0) {
    const nodes = blocking.map(({ id }) => `node ${id}`).join(", ");
    throw new ProaError("UPGRADE_NEEDED", `Cannot raise the feature level: an older build or no response at ${nodes}`, {
      hint: ["upgrade and start all members first: ", proa`cluster status`],
    });
  }
  if (changed) {
    const question = `Raise the feature level from ${before} to ${after}? Nodes can then no longer run an older build.`;
    await confirmAtTerminal({ yes }, context.output, () => question);
    await admin.raiseLevel(after);
  }
  const change = `${plan ? "would change   " : ""}feature level ${before} → ${after}, which adds ${adds.join("; ")}`;
  const text = after > before ? change : `feature level ${before} already`;
  if (plan) context.output.result({ changed, before, after, adds }, () => `${text}\n`);
  else context.output.confirmation({ changed, before, after, adds }, text);
  if (after < supportedLevel)
    context.output.note(
      `this build supports feature level ${supportedLevel}, but the nodes only level ${after}: upgrade the nodes first`,
    );
}
