/** The member list and membership changes. Each change is previewed by a dry run on the leader. */
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import * as api from "./api.ts";
import type { ClusterView } from "./cluster_view.ts";
import { CommandLine } from "./command_line.tsx";
import { Badge } from "./node_table.tsx";
import { defaultSpace } from "./space.ts";
import { knownServices } from "./state.ts";
import { list } from "./texts.ts";

interface Plan {
  readonly change: api.MemberChange;
  readonly command: string;
  /** The planned membership, or why the change is not possible. */
  readonly outcome: api.ApiResponse<api.MemberOutcome>;
}

const plan = signal<Plan | null>(null);
const isBusy = signal(false);
const isAdding = signal(false);
/** The command to run on the host of a node that was just added. */
const nextStep = signal<string | null>(null);

/** The members of the cluster, or of a space, whose members are a subset of the cluster's. */
export function MembersPanel({ cluster }: { readonly cluster: ClusterView }): JSX.Element {
  return cluster.space === defaultSpace ? <ClusterMembers cluster={cluster} /> : <SpaceMembers cluster={cluster} />;
}

function SpaceMembers({ cluster: { space, nodes, quorum, voters } }: { readonly cluster: ClusterView }): JSX.Element {
  return (
    <section id="members" class="panel" aria-label="Members">
      <div class="head">
        <h2>Members of {space}</h2>
        <span class="dim small">
          {quorum} of {voters.length} voters form a quorum
        </span>
      </div>
      <ul class="members">
        {nodes.map(({ id, state, isVoter, service }) => (
          <li key={id}>
            <Badge id={id} state={state} />
            <span>{isVoter ? "voter" : "learner"}</span>
            <span class="mono dim">{service}</span>
          </li>
        ))}
      </ul>
      <p class="row small inset">
        <span>Change the voters with</span>
        <CommandLine text={`proa space set ${space} --voters ${voters.join()}`} />
      </p>
    </section>
  );
}

function ClusterMembers({ cluster }: { readonly cluster: ClusterView }): JSX.Element {
  const servers = new Map(
    cluster.nodes.flatMap(({ status }) => status?.servers ?? []).map((server) => [server.id, server]),
  );
  return (
    <section id="members" class="panel" aria-label="Members">
      <div class="head">
        <h2>Members</h2>
        <span class="dim small">
          {cluster.quorum} of {cluster.voters.length} voters form a quorum
        </span>
        <span class="grow" />
        <button
          type="button"
          aria-expanded={isAdding.value}
          onClick={() => {
            isAdding.value = !isAdding.value;
            plan.value = null;
          }}
        >
          Add a node
        </button>
      </div>
      <ul class="members">
        {cluster.nodes.map(({ id, state, isVoter, service }) => (
          <li key={id}>
            <Badge id={id} state={state} />
            <span>{isVoter ? "voter" : "learner"}</span>
            <span class="mono dim">
              {service}
              {servers.has(id) && `, peer address ${servers.get(id)?.replicate ?? ""}`}
            </span>
            <span class="row">
              {!isVoter && (
                <button
                  type="button"
                  class="chip"
                  disabled={isBusy.value}
                  onClick={() => void previewChange({ promote: id }, `promote ${id}`)}
                >
                  Promote
                </button>
              )}
              <button
                type="button"
                class="chip"
                disabled={isBusy.value}
                onClick={() => void previewChange({ remove: id }, `remove ${id}`)}
              >
                Remove
              </button>
            </span>
          </li>
        ))}
      </ul>
      {isAdding.value && <AddForm taken={cluster.nodes.map(({ id }) => id)} />}
      {plan.value !== null && <PlanNotice plan={plan.value} />}
      {nextStep.value !== null && (
        <p class="row small inset">
          <span>The node was added as a learner. Start it on its host, then promote it:</span>
          <CommandLine text={nextStep.value} />
        </p>
      )}
    </section>
  );
}

async function previewChange(change: api.MemberChange, words: string): Promise<void> {
  isBusy.value = true;
  nextStep.value = null;
  plan.value = { change, command: `proa cluster ${words}`, outcome: await api.changeMembers(change, { plan: true }) };
  isBusy.value = false;
}

async function applyChange({ change }: Plan): Promise<void> {
  isBusy.value = true;
  const outcome = await api.changeMembers(change, { plan: false });
  isBusy.value = false;
  if (!outcome.ok) {
    plan.value = plan.value === null ? null : { ...plan.value, outcome };
    return;
  }
  plan.value = null;
  isAdding.value = false;
  if ("add" in change)
    nextStep.value = `proa node start --id ${change.add.id} --join ${knownServices()[0] ?? location.host} --data ./n${change.add.id}`;
}

function PlanNotice({ plan: shown }: { readonly plan: Plan }): JSX.Element {
  const { outcome, command } = shown;
  return (
    <div class="plan" role="status">
      <p class="row small">
        <CommandLine text={command} />
        {outcome.ok ? <span>{effectText(outcome.value)}</span> : <span class="error">{api.failureText(outcome)}</span>}
      </p>
      <div class="row">
        {outcome.ok && (
          <button type="button" class="main" disabled={isBusy.value} onClick={() => void applyChange(shown)}>
            {isBusy.value ? "Applying…" : "Apply"}
          </button>
        )}
        <button
          type="button"
          onClick={() => {
            plan.value = null;
          }}
        >
          Cancel
        </button>
      </div>
    </div>
  );
}

function effectText({ before, after }: api.MemberOutcome): string {
  const quorum = (voters: readonly number[]): string =>
    `${Math.floor(voters.length / 2) + 1} of ${voters.length} voters form a quorum`;
  if (before.voters.join() === after.voters.join())
    return `Learners will be ${list(after.learners)}. Voters stay ${list(after.voters)}.`;
  return `Voters will be ${list(after.voters)} instead of ${list(before.voters)}: ${quorum(after.voters)}.`;
}

function AddForm({ taken }: { readonly taken: readonly number[] }): JSX.Element {
  const free = Math.max(0, ...taken) + 1;
  const send = (event: SubmitEvent): void => {
    event.preventDefault();
    if (!(event.currentTarget instanceof HTMLFormElement)) return;
    const form = new FormData(event.currentTarget);
    const field = (name: string): string => {
      const value = form.get(name);
      return typeof value === "string" ? value.trim() : "";
    };
    const [id, replicate, service] = [Number(field("id")), field("replicate"), field("service")];
    const add = { id, replicate, service: service === "" ? defaultServiceAddress(replicate) : service };
    void previewChange({ add }, `add ${id} ${replicate} --learner`);
  };
  return (
    <form class="form inset" onSubmit={send}>
      <div class="row">
        <label>
          Id
          <input name="id" type="number" min={1} required defaultValue={free} size={5} />
        </label>
        <label>
          Peer address
          <input name="replicate" required placeholder="10.0.0.4:4004" autocomplete="off" spellcheck={false} />
        </label>
        <label>
          Client address
          <input name="service" placeholder="peer port + 1000" autocomplete="off" spellcheck={false} />
        </label>
        <button class="main">Preview</button>
      </div>
      <p class="small dim">
        The node joins as a learner and votes after it is promoted. The ID of a removed node cannot be reused.
      </p>
    </form>
  );
}

/** The default service address: the peer port plus 1,000. */
function defaultServiceAddress(replicate: string): string {
  return replicate.replace(/\d+$/, (port) => String(Number(port) + 1000));
}
