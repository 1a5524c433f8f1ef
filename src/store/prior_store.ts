/**
 * A consistent earlier state of a store: the state before an entry that is being applied in slices, or the state at
 * which a long read began.
 */
import { unreachable } from "../lib/assert.ts";
import type { Query, Settings } from "../wire/mod.ts";
import { PriorKeys } from "./prior_keys.ts";
import type { Rules } from "../auth/rules.ts";
import type { Records } from "./records.ts";
import type { Spaces } from "./spaces.ts";
import type { StoreState } from "./store_state.ts";

/** The values to capture before an entry changes anything. */
export interface StoreSummary {
  readonly revision: number;
  readonly compactedRevision: number;
  readonly keyCount: number;
  readonly pastGeneration: number;
  readonly settings: Settings;
  readonly rules: Rules;
  readonly spaces: Spaces;
  readonly records: Records;
  readonly level: number;
  readonly stateHash: () => string;
}

export function summarizeStore(state: StoreState): StoreSummary {
  const { keys, settings, rules, spaces, records, level } = state;
  const { revision, history, size: keyCount } = keys;
  const { compactedRevision } = history;
  return {
    revision,
    compactedRevision,
    keyCount,
    pastGeneration: keys.past.generation,
    settings,
    rules,
    spaces,
    records,
    level,
    stateHash: state.deferredHash(),
  };
}

export class PriorStore {
  readonly keys: PriorKeys;

  constructor(
    readonly summary: StoreSummary,
    state: StoreState,
  ) {
    this.keys = new PriorKeys(state.keys, summary);
  }

  /**
   * Whether `query` can be served from this state. Lease queries cannot, because entries change leases in place, nor
   * can queries for revisions that were compacted since, or for a kept past that has changed.
   */
  canServe(query: Query): boolean {
    const { keys, summary } = this;
    const hasSamePast = keys.past.generation === summary.pastGeneration;
    switch (query.kind) {
      case "get":
      case "range":
      case "count":
      case "created": {
        const revision = query.revision ?? keys.revision;
        return keys.hasRevision(revision) && (hasSamePast || revision >= summary.compactedRevision);
      }
      case "types":
        return keys.hasRevision(query.revision ?? keys.revision) && hasSamePast;
      case "turn":
        return keys.hasRevision(keys.revision);
      case "history":
      case "authoredHistory":
      case "lastWrite":
      case "rangeHistory":
      case "revisionAt":
      case "times":
        return keys.isUncompacted && hasSamePast;
      case "deployments":
      case "keptRevisionAt":
        return hasSamePast;
      case "settings":
      case "aliases":
        return true;
      case "changes":
        return keys.hasRevision(query.from.revision - 1);
      case "lease":
      case "leases":
        return false;
      default:
        return unreachable(query);
    }
  }
}
