/** The root component: the header and the panels, or a placeholder while no node responds. */
import type { JSX } from "preact";
import { ActionsPanel } from "./actions.tsx";
import { Charts } from "./charts.tsx";
import { OutageHint } from "./outage_hint.tsx";
import { Header } from "./header.tsx";
import { KeysPanel } from "./keys_panel.tsx";
import { MembersPanel } from "./members_panel.tsx";
import { NodeTable } from "./node_table.tsx";
import { Ring } from "./ring.tsx";
import { isSignInNeeded } from "./session.ts";
import { SignIn } from "./sign_in.tsx";
import { spaces } from "./spaces.ts";
import { MissingSpace, SpacesPanel } from "./spaces_panel.tsx";
import { demoAccess, disconnectedSince, spaceError, view } from "./state.ts";
import { Timeline } from "./timeline.tsx";

export function App(): JSX.Element {
  const cluster = view.value;
  if (isSignInNeeded.value) return <SignIn />;
  if (spaceError.value !== null) return <MissingSpace />;
  if (cluster === null)
    return <p class="opening">{disconnectedSince.value === null ? "Connecting…" : <OutageHint />}</p>;
  const hint = demoAccess.value === "open" ? "Select a node or link to inject faults" : "Select a node for details";
  return (
    <>
      <Header cluster={cluster} />
      <nav aria-label="Sections">
        <a href="#cluster">Nodes</a>
        <a href="#events">Events</a>
        <a href="#charts">Charts</a>
        <a href="#keys">Keys</a>
        {spaces.value.length > 1 && <a href="#spaces">Spaces</a>}
      </nav>
      <main>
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
        <Timeline />
        <Charts />
        <KeysPanel />
        <div class="below">
          <SpacesPanel />
          <MembersPanel cluster={cluster} />
        </div>
      </main>
    </>
  );
}
