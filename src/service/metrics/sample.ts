/** One value of a metric, with the labels that tell it from the others. */
import type { Durations } from "../../lib/duration_histogram.ts";

export interface Sample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number | Durations;
}
