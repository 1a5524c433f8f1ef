/** Computes from samples when each node was leader or unreachable. Pure. */
import type { Sample } from "./shapes.ts";

export interface Span {
  readonly kind: "leads" | "stale" | "down";
  readonly term: number;
  readonly from: number;
  readonly to: number;
}

export interface Lane {
  readonly id: number;
  readonly spans: readonly Span[];
}

export function lanesOf(
  samples: readonly Sample[],
  { ids, start, end }: { readonly ids: readonly number[]; readonly start: number; readonly end: number },
): readonly Lane[] {
  const shown = samples.filter(({ at }) => at >= start && at <= end);
  return ids.map((id) => ({ id, spans: spansOf(shown, id) }));
}

function spansOf(samples: readonly Sample[], id: number): readonly Span[] {
  const spans: { kind: Span["kind"]; term: number; from: number; to: number }[] = [];
  samples.forEach((sample, at) => {
    const now = stateAt(sample, id);
    if (now === null) return;
    const to = samples[at + 1]?.at ?? sample.at;
    const last = spans.at(-1);
    if (last !== undefined && last.kind === now.kind && last.term === now.term && last.to === sample.at) last.to = to;
    else spans.push({ ...now, from: sample.at, to });
  });
  return spans;
}

function stateAt({ nodes }: Sample, id: number): Pick<Span, "kind" | "term"> | null {
  const reply = nodes.find((node) => node.id === id);
  if (reply === undefined) return null;
  if (reply.status === null) return { kind: "down", term: 0 };
  const { role, term } = reply.status;
  if (role !== "leader") return null;
  const isStale = nodes.some(({ status }) => status?.role === "leader" && status.term > term);
  return { kind: isStale ? "stale" : "leads", term };
}
