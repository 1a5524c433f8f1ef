/** The parts that the scenarios with real programs share. */
import type { Site } from "../helpers/etcd_site.ts";
import { until } from "../helpers/until.ts";

export interface Scenario {
  /** The programs that must be on the PATH. */
  readonly programs: readonly string[];
  readonly run: (site: Site, report: (result: string) => void) => Promise<void>;
}

export const members = [1, 2, 3];

/** Waits long enough for a control plane to start or a lease to expire. */
export async function eventually(what: string, condition: () => Promise<boolean>): Promise<void> {
  await until(what, condition, 180_000);
}
