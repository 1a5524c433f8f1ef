/** The Access view. */
import type { JSX } from "preact";

export function AccessView(): JSX.Element {
  return (
    <section id="access" class="panel" aria-label="Access">
      <div class="head">
        <h2>Access</h2>
      </div>
    </section>
  );
}
