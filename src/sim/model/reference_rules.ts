/**
 * Decides which commands the access rules let take effect. An independent model of src/auth/rules.ts, covering the
 * changes that the "rules" fault makes.
 */
import type { RulesChange } from "../../wire/mod.ts";

export class ReferenceRules {
  private revision = 0;
  private hasUser = false;
  private isEnforced = false;

  /** Whether commands authorized under the rules revision `stamp` must be authorized again. */
  isOutdated(stamp: number): boolean {
    return this.isEnforced && stamp !== this.revision;
  }

  /** Applies the changes of one command, unless they conflict with the current state. */
  change(changes: readonly RulesChange[]): void {
    const isPossible = changes.every(({ kind }) => {
      if (kind === "addUser") return !this.hasUser;
      if (kind === "enable") return !this.isEnforced;
      if (kind === "disable") return this.isEnforced;
      return this.hasUser || changes.length > 1;
    });
    if (!isPossible) return;
    this.revision++;
    for (const { kind } of changes) {
      if (kind === "addUser") this.hasUser = true;
      if (kind === "enable") this.isEnforced = true;
      if (kind === "disable") this.isEnforced = false;
    }
  }
}
