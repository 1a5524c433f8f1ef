/**
 * I8 for the notes: a write that changes the term or the vote is confirmed only once a synced note has that change (rule P18).
 * Otherwise, only a loss of the log in the few moments before the next sync would show the bug.
 */
import type { GroupId, HardState } from "../../raft/mod.ts";
import type { MemoryAcknowledgements, NotedLog } from "../../storage/mod.ts";
import { check } from "../run/violation.ts";

/** Call it before the node sets its listener on `log`. */
export function watchNotedVotes(log: NotedLog, notes: MemoryAcknowledgements): void {
  const pending = new Map<GroupId, Map<number, HardState>>();
  const [persist, drop] = [log.persist.bind(log), log.drop.bind(log)];
  log.persist = (writes) => {
    for (const { group, seq, hardState } of writes)
      if (hardState !== null) pending.getOrInsert(group, new Map()).set(seq, hardState);
    persist(writes);
  };
  log.drop = (groups, at, done) => {
    for (const group of groups) pending.delete(group);
    drop(groups, at, done);
  };

  let listener = log.onPersisted;
  const onPersisted: typeof listener = (group, seq) => {
    const written = pending.get(group)?.get(seq);
    pending.get(group)?.delete(seq);
    if (written !== undefined) {
      const { term, vote } = notes.readSynced(group)?.hardState ?? { term: 0, vote: null };
      const isNoted = term > written.term || (term === written.term && (written.vote ?? vote) === vote);
      check(isNoted, "I8", () => `term ${written.term} of group ${group} was confirmed before its note was durable`);
    }
    listener(group, seq);
  };
  Object.defineProperty(log, "onPersisted", {
    get: () => onPersisted,
    set: (set: typeof listener) => (listener = set),
  });
}
