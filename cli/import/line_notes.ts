/** Collects the lines that other programs read differently. Each note names a few lines, and never their content. */
import { shortList } from "./pair.ts";

/** One more than {@link shortList} shows, so that it marks the omission. */
const linesMax = 11;

export class LineNotes<Kind extends string> {
  private readonly lines = new Map<string, number[]>();

  /** `texts` says for each kind what proa has done. */
  constructor(private readonly texts: Readonly<Record<Kind, string>>) {}

  add(kind: Kind, line: number): void {
    const lines = this.lines.getOrInsert(kind, []);
    if (lines.length < linesMax && lines.at(-1) !== line) lines.push(line);
  }

  /** One note for each kind that has lines, in the order of the texts. */
  list(): string[] {
    return Object.entries<string>(this.texts).flatMap(([kind, text]) => {
      const lines = this.lines.get(kind);
      return lines === undefined ? [] : `${text}: line ${shortList(lines)}`;
    });
  }
}
