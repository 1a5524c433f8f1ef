/** Resolves the names in an event filter to kinds. */
import { type EventKind, kinds, topics } from "./event.ts";

/** All kinds, in the order of the manual. */
export const allKinds = Object.keys(kinds) as readonly EventKind[];

/** The names that a filter accepts: topics and kinds. */
export const kindNames: readonly string[] = [...Object.keys(topics), ...allKinds];

/** The kinds that `name` selects, ignoring case; empty for an unknown name. */
export function kindsNamed(name: string): readonly EventKind[] {
  const normalized = name.trim().toLowerCase().replaceAll(/[_ ]/g, "-");
  const topic = Object.entries(topics).find(([topic]) => topic === normalized);
  if (topic !== undefined) return Object.keys(topic[1]) as EventKind[];
  return allKinds.filter((kind) => kind === normalized);
}
