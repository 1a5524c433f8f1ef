/** Lists the single-key shortcuts, with the switch that WCAG 2.1.4 requires for them. */
import type { JSX } from "preact";
import { shortcutsAreOn, toggleShortcuts } from "./shortcuts.ts";

export function ShortcutHelp(): JSX.Element {
  return (
    <details class="small dim inset">
      <summary>Keyboard shortcuts</summary>
      <p>/ finds a key. In the Raft view, 1 to 9 select a node, and P pauses.</p>
      <label class="row">
        <input type="checkbox" checked={shortcutsAreOn.value} onChange={toggleShortcuts} />
        Use single-key shortcuts
      </label>
    </details>
  );
}
