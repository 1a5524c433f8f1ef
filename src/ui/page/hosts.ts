/** The names that the page gives to the nodes. */
import { computed } from "@preact/signals";
import { diagnosis } from "./diagnosis.ts";
import { hostNamesOf, withHosts } from "./host_names.ts";
import { currentView, isDemo, latest } from "./state.ts";

/** Changes only with the members, unlike the sample, so that a poll does not redraw every name. */
const membersText = computed(() => latest.value?.nodes.map(({ id, service }) => `${id} ${service}`).join());

const hostNames = computed(() => {
  const { names, machineNames } = diagnosis.value ?? {};
  const nodes = membersText.value === undefined ? [] : (latest.peek()?.nodes ?? []);
  return hostNamesOf(
    nodes.map(({ id, service }) => ({ id, service, name: names?.get(id), machine: machineNames?.get(id) })),
  );
});

/** The host of a member, or `node 4` for any other id. */
export function hostOf(id: number): string {
  return hostNames.value.get(id) ?? `node ${id}`;
}

/** `text` with hosts instead of ids. The Raft view of a demo keeps the ids, which its ring and its commands use. */
export function named(text: string): string {
  return isDemo.value && currentView.value === "raft" ? text : withHosts(text, hostNames.value);
}
