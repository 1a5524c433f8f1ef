/** A shell command that a click copies to the clipboard. */
import { computed, signal } from "@preact/signals";
import type { JSX } from "preact";
import { base, homeUrl } from "../cluster/api.ts";
import { gatewayFlags, isGateway } from "../cluster/gateway.ts";
import { connectedParts } from "./page_commands.ts";
import { latest } from "../cluster/state.ts";
import { type Flag, shortClusterId } from "../../../lib/messages/connected_command.ts";
import { type Hint, hintText } from "../../../lib/errors.ts";

const copied = signal<{ readonly text: string; readonly remark: string } | null>(null);

/** Null until a node has responded. */
const clusterId = computed(() => {
  const status = latest.value?.nodes.find(({ id }) => id === latest.value?.asked)?.status;
  return status ? shortClusterId(status) : null;
});

/** The text of `hint`, with the flags that select the cluster of this page in each command. */
export function connectedText(hint: Hint): string {
  const connection: readonly Flag[] = isGateway ? gatewayFlags.value : [["--endpoints", base.value || homeUrl]];
  return hintText(connectedParts(hint, connection, clusterId.value));
}

/** `runsElsewhere` marks a command for a host of the cluster, which has its own context. */
export function CommandLine({
  command,
  runsElsewhere = false,
}: {
  readonly command: Hint;
  readonly runsElsewhere?: boolean | undefined;
}): JSX.Element {
  const text = runsElsewhere ? hintText(command) : connectedText(command);
  const copy = async (): Promise<void> => {
    // Browsers allow clipboard access only over HTTPS or on localhost.
    const isCopied = await navigator.clipboard.writeText(text).then(
      () => true,
      () => false,
    );
    const result = (copied.value = { text, remark: isCopied ? " copied" : " not copied: the browser denied it" });
    setTimeout(() => {
      if (copied.value === result) copied.value = null;
    }, 1500);
  };
  const canCopy = window.isSecureContext;
  if (!canCopy) return <code class="command">{text}</code>;
  return (
    <button type="button" class="command" title="Copy" onClick={() => void copy()}>
      <code>{text}</code>
      <span aria-live="polite">{copied.value?.text === text ? copied.value.remark : ""}</span>
    </button>
  );
}
