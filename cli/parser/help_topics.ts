/** Sorts the commands into the topics of the overview and of the reference. */
import type { Command } from "./command.ts";

export interface Topic {
  readonly title: string;
  /** The first words of its commands. */
  readonly words: readonly string[];
}

const listed: readonly Topic[] = [
  { title: "Data", words: ["kv", "lease", "lock", "locks", "run", "shell"] },
  {
    title: "Cluster",
    words: ["node", "cluster", "doctor", "ui", "context", "leader", "space", "wait", "config", "etcd"],
  },
  { title: "Security", words: ["user", "role", "auth", "token", "cert"] },
  { title: "Backup", words: ["backup"] },
  { title: "Learning", words: ["demo", "lab", "sim"] },
  { title: "Testing and debugging", words: ["bench", "probe", "log"] },
];

/** Every first word of `table`, once. A word that no topic lists is under "Other". */
export function topicsOf(table: readonly Command[]): readonly Topic[] {
  const remaining = new Set(table.map(({ path }) => path[0] ?? ""));
  const topics = listed.map(({ title, words }) => ({ title, words: words.filter((word) => remaining.delete(word)) }));
  return [...topics, { title: "Other", words: [...remaining] }].filter(({ words }) => words.length > 0);
}
