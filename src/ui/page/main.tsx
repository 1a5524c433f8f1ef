/** The entry point of the dashboard, which shows the cluster's state, history, actions and keys. */
import { render } from "preact";
import { App } from "./app.tsx";
import { watchEvents } from "./events.ts";
import { listenToKeys } from "./shortcuts.ts";
import { watchSpaces } from "./spaces.ts";
import { watchCluster } from "./state.ts";

const container = document.getElementById("app");
if (container !== null) render(<App />, container);
listenToKeys();
void watchCluster();
watchEvents();
watchSpaces();
