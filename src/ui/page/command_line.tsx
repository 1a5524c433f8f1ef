/** A shell command that a click copies to the clipboard. */
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import { base, homeUrl } from "./api.ts";
import { connectedLine } from "./connected_line.ts";
import { gatewayFlags, isGateway } from "./gateway.ts";
import { spaces } from "./spaces.ts";

const copied = signal<string | null>(null);

/** `runsElsewhere` marks a command for a host of the cluster, which has its own context. */
export function CommandLine({
  text: line,
  runsElsewhere = false,
}: {
  readonly text: string;
  readonly runsElsewhere?: boolean | undefined;
}): JSX.Element {
  const flags = isGateway ? gatewayFlags.value : ["--endpoints", base.value || homeUrl];
  const text = runsElsewhere ? line : connectedLine(line, { flags, hasSpaces: spaces.value.length > 1 });
  const copy = async (): Promise<void> => {
    // Browsers allow clipboard access only over HTTPS or on localhost.
    await navigator.clipboard.writeText(text).catch(() => undefined);
    copied.value = text;
    setTimeout(() => {
      if (copied.value === text) copied.value = null;
    }, 1500);
  };
  const canCopy = window.isSecureContext;
  if (!canCopy) return <code class="command">{text}</code>;
  return (
    <button type="button" class="command" title="Copy" onClick={() => void copy()}>
      <code>{text}</code>
      <span aria-live="polite">{copied.value === text ? " copied" : ""}</span>
    </button>
  );
}
