/** The notes of a status. They change neither the verdict nor an exit status. */
import { listText, nodesText } from "../lib/phrases.ts";
import type { NodeReport } from "./node_status.ts";

export type InactiveSetting = NonNullable<NodeReport["inactive_settings"]>[number];

/** The most spaces that one note names. */
const spacesNamedMax = 5;

/** Sentences without a full stop. The notes of `default` cover the whole cluster. */
export function statusNotes(reports: readonly NodeReport[], space: string): readonly string[] {
  const isShown = (name: string): boolean => space === "default" || name === space;
  const spares = sparesOf(reports);
  const moving = [...new Set(reports.flatMap(({ moving_spaces: names = [] }) => names))].filter(isShown).sort();
  const inactive = inactiveSettingsOf(reports).filter((setting) => isShown(setting.space));
  return [
    ...(spares.length === 0 ? [] : [`${nodesText(spares)} ${spares.length === 1 ? "is a spare" : "are spares"}`]),
    ...(moving.length === 0 ? [] : [`the voters of ${spacesText(moving)} are still changing; stop no other voter`]),
    ...byCause(inactive).map(inactiveText),
  ];
}

/** The learners that may replace a voter, as the leader of `default` reports them. */
export function sparesOf(reports: readonly NodeReport[]): readonly number[] {
  return [...new Set(reports.flatMap(({ spares = [] }) => spares))];
}

export function inactiveSettingsOf(reports: readonly NodeReport[]): readonly InactiveSetting[] {
  return reports.flatMap(({ inactive_settings: settings = [] }) => settings);
}

/** Groups the settings that cannot act for the same reason. */
export function byCause(settings: readonly InactiveSetting[]): readonly (readonly InactiveSetting[])[] {
  return [...Map.groupBy(settings, ({ reason }) => reason).values()];
}

/** One sentence for a group of {@link byCause}. */
export function inactiveText(settings: readonly InactiveSetting[]): string {
  const names = [...new Set(settings.map(({ name }) => name))];
  const spaces = [...new Set(settings.map(({ space }) => space))];
  const where = spaces.join() === "default" ? "" : ` in ${spacesText(spaces)}`;
  return `${listText(names)} cannot act${where}: ${settings[0]?.reason ?? ""}`;
}

function spacesText(names: readonly string[]): string {
  const more = names.length > spacesNamedMax ? [`${names.length - spacesNamedMax} more`] : [];
  return `the space${names.length === 1 ? "" : "s"} ${listText([...names.slice(0, spacesNamedMax), ...more])}`;
}
