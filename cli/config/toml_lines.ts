/**
 * Finds the line of each key in a valid TOML file, which the parser does not report. Handles table headers, dotted keys
 * and multi-line values, but does not locate keys inside a value.
 */

/** The line of each key, counted from 1, by its full path: `transport.kind`. A table has the line of its header. */
export function linesOfKeys(text: string): ReadonlyMap<string, number> {
  const lines = new Map<string, number>();
  let table: readonly string[] = [];
  let state: ScanState = initialState;
  text.split("\n").forEach((line, at) => {
    if (!isComplete(state)) {
      state = scanLine(line, state);
      return;
    }
    const header = /^\s*\[\[?(.+?)\]\]?\s*(?:#.*)?$/.exec(line)?.[1];
    if (header !== undefined) {
      table = keyParts(header);
      recordLine(lines, table, at + 1);
      return;
    }
    const assignment = /^\s*((?:[A-Za-z0-9_-]+|"(?:[^"\\]|\\.)*"|'[^']*'|\s*\.\s*)+?)\s*=(.*)$/.exec(line);
    if (assignment === null) return;
    recordLine(lines, [...table, ...keyParts(assignment[1] ?? "")], at + 1);
    state = scanLine(assignment[2] ?? "", initialState);
  });
  return lines;
}

/** The scanner's state within a multi-line value. */
interface ScanState {
  readonly brackets: number;
  /** The quotes that end the string, or null. */
  readonly quotes: string | null;
}

const initialState: ScanState = { brackets: 0, quotes: null };

function isComplete({ brackets, quotes }: ScanState): boolean {
  return brackets === 0 && quotes === null;
}

/** Skips one line of a value. */
function scanLine(line: string, before: ScanState): ScanState {
  let { brackets, quotes } = before;
  for (let at = 0; at < line.length; at++) {
    if (quotes !== null) {
      if (line[at] === "\\" && quotes.startsWith('"')) at++;
      else if (line.startsWith(quotes, at)) {
        at += quotes.length - 1;
        quotes = null;
      }
      continue;
    }
    const start = /^(?:"""|'''|"|')/.exec(line.slice(at))?.[0];
    if (start !== undefined) {
      quotes = start;
      at += start.length - 1;
    } else if (line[at] === "#") break;
    else if (line[at] === "[" || line[at] === "{") brackets++;
    else if (line[at] === "]" || line[at] === "}") brackets--;
  }
  return { brackets, quotes: quotes?.length === 1 ? null : quotes };
}

/** A parent path gets the line of the first key below it. */
function recordLine(lines: Map<string, number>, path: readonly string[], line: number): void {
  path.forEach((_, at) => {
    const name = path.slice(0, at + 1).join(".");
    lines.getOrInsert(name, line);
  });
}

function keyParts(key: string): readonly string[] {
  const parts = key.match(/[A-Za-z0-9_-]+|"(?:[^"\\]|\\.)*"|'[^']*'/g) ?? [];
  return parts.map((part) => (/^["']/.test(part) ? part.slice(1, -1) : part));
}
