/** The Changes view. */
import type { JSX } from "preact";

export function ChangesView(): JSX.Element {
  return (
    <section id="changes" class="panel" aria-label="Changes">
      <div class="head">
        <h2>Changes</h2>
      </div>
    </section>
  );
}
