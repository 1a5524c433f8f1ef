/** Formats link faults: one row per link, or per direction if the two directions differ. */
import type { LinkFault } from "./link_faults.ts";

/** All in one line: `1 ↔ 2 cut; 2 → 3 delay 50ms`. */
export function faultLine(faults: readonly LinkFault[]): string {
  return faultRows(faults)
    .map(([link, fault]) => `${link} ${fault}`)
    .join("; ");
}

/** The faulty links, each with a description of its faults. */
export function faultRows(faults: readonly LinkFault[]): readonly (readonly [link: string, fault: string])[] {
  return faults.flatMap((fault): readonly (readonly [string, string])[] => {
    const { from, to } = fault;
    const text = impairmentText(fault);
    const reverse = faults.find((other) => other.from === to && other.to === from);
    if (reverse === undefined || impairmentText(reverse) !== text) return [[`${from} → ${to}`, text]];
    return from < to ? [[`${from} ↔ ${to}`, text]] : [];
  });
}

function impairmentText({ cut, delayMs, jitterMs, drop }: LinkFault): string {
  const jitter = jitterMs === 0 ? "" : ` ± ${jitterMs}ms`;
  return [
    ...(cut ? ["cut"] : []),
    ...(delayMs === 0 ? [] : [`delay ${delayMs}ms${jitter}`]),
    ...(drop === 0 ? [] : [`drop ${Math.round(drop * 1e8) / 1e6}%`]),
  ].join(", ");
}
