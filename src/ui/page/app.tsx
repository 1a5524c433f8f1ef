/** The root component: the header and the panels, or a placeholder while no node responds. */
import type { JSX } from "preact";
import { ActionsPanel } from "./actions.tsx";
import { Charts } from "./charts.tsx";
import type { ClusterView } from "./cluster_view.ts";
import { FindingsPanel } from "./findings_panel.tsx";
import { gatewayRejection } from "./gateway.ts";
import { Header, OutageHint } from "./header.tsx";
import { HostsPanel } from "./hosts_panel.tsx";
import { KeysPanel } from "./keys_panel.tsx";
import { defaultSpace } from "./location.ts";
import { LocksPanel } from "./locks_panel.tsx";
import { NodeTable } from "./node_table.tsx";
import { Ring } from "./ring.tsx";
import { isSignInNeeded } from "./session.ts";
import { Rejection, SignIn } from "./sign_in.tsx";
import { SpaceMembers } from "./space_members.tsx";
import { MissingSpace, SpacesPanel } from "./spaces_panel.tsx";
import { demoAccess, disconnectedSince, isDemo, spaceError, view } from "./state.ts";
import { Timeline } from "./timeline.tsx";

const titles = { hosts: "Hosts", keys: "Keys", locks: "Locks", cluster: "Raft", events: "Events" } as const;

/** The order of the panels. A demo teaches Raft, and the operator of any other cluster first needs its hosts. */
const orders = {
  demo: ["cluster", "events", "charts", "keys", "locks", "spaces", "hosts", "findings"],
  operator: ["hosts", "findings", "charts", "keys", "locks", "spaces", "cluster", "events"],
} as const;

export function App(): JSX.Element {
  const cluster = view.value;
  const alone = (content: JSX.Element): JSX.Element => <main class="alone">{content}</main>;
  if (gatewayRejection.value !== null) return <Rejection reason={gatewayRejection.value} />;
  if (isSignInNeeded.value) return alone(<SignIn />);
  if (spaceError.value !== null) return alone(<MissingSpace />);
  if (cluster === null) return alone(<Opening />);
  const order = orders[isDemo.value ? "demo" : "operator"];
  const panels = {
    hosts: <HostsPanel key="hosts" cluster={cluster} />,
    findings: <FindingsPanel key="findings" />,
    charts: <Charts key="charts" />,
    keys: <KeysPanel key="keys" />,
    locks: <LocksPanel key="locks" />,
    spaces: [
      <SpacesPanel key="spaces" />,
      cluster.space !== defaultSpace && <SpaceMembers key="members" cluster={cluster} />,
    ],
    cluster: <RaftPanel key="cluster" cluster={cluster} />,
    events: <Timeline key="events" />,
  };
  const names: Partial<Record<keyof typeof panels, string>> = titles;
  return (
    <>
      <Header cluster={cluster} />
      <nav aria-label="Sections">
        {order
          .filter((id) => id in names)
          .map((id) => (
            // A link would replace the fragment of the URL, which holds the secret of a demo.
            <button key={id} type="button" onClick={() => document.getElementById(id)?.scrollIntoView()}>
              {names[id]}
            </button>
          ))}
      </nav>
      <main>{order.flatMap((id) => panels[id])}</main>
    </>
  );
}

function Opening(): JSX.Element {
  return (
    <>
      <h1 class="sr">proa</h1>
      <p class="opening">{disconnectedSince.value === null ? "Connecting…" : <OutageHint />}</p>
    </>
  );
}

function RaftPanel({ cluster }: { readonly cluster: ClusterView }): JSX.Element {
  const hint = demoAccess.value === "open" ? "Select a node or link to inject faults" : "Select a node for details";
  return (
    <section id="cluster" class="panel" aria-label="Nodes and links">
      <div class="head">
        <h2>Nodes and links</h2>
        <span class="dim small">{hint}</span>
      </div>
      <div class="cluster">
        <Ring cluster={cluster} />
        <NodeTable cluster={cluster} />
      </div>
      <ActionsPanel cluster={cluster} />
    </section>
  );
}
