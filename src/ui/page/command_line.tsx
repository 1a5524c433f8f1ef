/** A shell command that a click copies to the clipboard. */
import { signal } from "@preact/signals";
import type { JSX } from "preact";

const copied = signal<string | null>(null);

export function CommandLine({ text }: { readonly text: string }): JSX.Element {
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
