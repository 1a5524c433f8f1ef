/** The entry point of the dashboard, which shows the cluster's state, history, actions and keys. */
import { render } from "preact";
import { App } from "./app.tsx";
import { watchDiagnosis } from "./diagnosis.ts";
import { watchEvents } from "./events.ts";
import { joinGateway } from "./gateway.ts";
import { listenToKeys } from "./shortcuts.ts";
import { watchSpaces } from "./spaces.ts";
import { watchCluster } from "./state.ts";

await joinGateway();
const container = document.getElementById("app");
if (container !== null) render(<App />, container);
listenToKeys();
void watchCluster();
watchEvents();
watchSpaces();
watchDiagnosis();
