/** `proa cluster set`. Everything about a single setting comes from its row in lib/cluster/cluster_settings.ts. */
import {
  type ClusterSetting,
  mapSettings,
  parseSettings,
  readSetting,
  settingDefaults,
  settingNamePattern,
  settingProblem,
  settingRows,
  settingsJson,
  settingText,
} from "../../../src/lib/cluster/cluster_settings.ts";
import { type Hint, proa, ProaError } from "../../../src/lib/errors.ts";
import { sizeBytes, sizeText } from "../../../src/lib/text/size.ts";
import { nearest } from "../../../src/lib/messages/suggestion.ts";
import { adminOf } from "../../client/admin.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import type { RequestOf } from "../index.ts";
import { noteInactiveSettings } from "./status.ts";

type JsonSettings = Readonly<Record<string, unknown>>;

/** Each assignment is NAME=VALUE. */
export async function set(
  { settings: assignments, ...options }: RequestOf<"cluster set">,
  context: Context,
): Promise<void> {
  const { output } = context;
  const admin = adminOf(context);
  const pairs = assignments.map(parseAssignment);
  const given = Object.fromEntries(pairs);
  const [repeated] = pairs.find(([name, value]) => given[name] !== value) ?? [];
  if (repeated !== undefined) {
    const hint = settingRows.get(repeated)?.type === "keys" ? "separate the keys by commas" : "give each setting once";
    throw new ProaError("USAGE", `Cannot set ${repeated}: it is given with several values`, { hint });
  }
  const changes = { ...given, ...settingsJson(given) };
  const isChange = assignments.length > 0;
  if (isChange)
    await confirmAtTerminal(options, output, async () => {
      const question = retentionQuestion(await admin.settings().catch(failAs("change settings")), changes);
      if (question === null) return null;
      // These are the node's checks, so that no question precedes a rejection.
      await (await import("../../../src/service/backup/settings.ts")).checkBackupSettings(parseSettings(changes));
      return question;
    });
  const settings = isChange ? await admin.changeSettings(changes) : await admin.settings();
  // Scripts get sizes in bytes, and only the settings that are set.
  const listsAll = !isChange && stdoutIsTerminal() && output.mode === "table";
  // The response omits a setting that was turned off.
  const current: JsonSettings = { ...changes, ...settings };
  const shown = isChange
    ? Object.fromEntries(Object.keys(given).map((name) => [name, current[name]]))
    : { ...(listsAll && (await visibleDefaults(context))), ...settings };
  const lines = Object.entries({ ...shown, ...(stdoutIsTerminal() && mapSettings(shown, textOf)) }).map(
    ([name, value]) => `${name}=${String(value)}\n`,
  );
  output.result(settings, () => lines.join(""));
  if ("history_age" in changes && settings.history_age !== undefined) {
    const bytes = sizeText(settings.history_bytes, "exact");
    output.note(
      `the history of the space ${context.globals.space ?? "default"} is kept for at least ${settings.history_age}, ` +
        `as long as it fits in history_bytes (${bytes}) and in memory, unless dropping it clears a disk alarm`,
    );
  }
  if (
    !("backup_to" in { ...changes, ...settings }) &&
    Object.keys(changes).some((name) => settingRows.get(name)?.field)
  )
    noteCommand(
      ["no backups are scheduled; to start them: ", proa`cluster set backup_to=ADDRESS backup_recipients=PUBLIC_KEY`],
      context,
    );
  if ("backup_to" in changes && "backup_to" in settings)
    noteCommand(["the first backup starts now; see its result with ", proa`backup status`], context);
  const dependsOnNodes = (name: string): boolean => name === "replace_voter_after" || name.startsWith("history_");
  await noteInactiveSettings(Object.keys(changes).filter(dependsOnNodes), context);
}

/** Throws USAGE. An unknown name with a number is left to the node, which may be newer, unless it looks mistyped. */
function parseAssignment(text: string, at: number): readonly [string, number | string] {
  const [, name = "", typed] = /^([^=]*)(?:=(.*))?$/s.exec(text) ?? [];
  const subject = typed !== undefined && settingNamePattern.test(name) ? name : `argument ${at + 1}`;
  const invalid = (reason: string, hint: Hint = "the settings are described in: proa cluster set --help"): ProaError =>
    new ProaError("USAGE", `Cannot set ${subject}: ${reason}`, { hint });
  if (typed === undefined && /^\d/.test(name))
    throw invalid("expected NAME=VALUE", "to change the voters, see: proa cluster set-voters --help");
  if (typed === undefined) throw invalid("expected NAME=VALUE, such as history_bytes=64MiB");
  const row = settingRows.get(name);
  const unknown = "there is no such setting";
  const intended = nearest(name.toLowerCase().replaceAll("-", "_"), [...settingRows.keys()]);
  if (row === undefined && intended !== null) throw invalid(unknown, `did you mean ${intended}?`);
  const value = row === undefined ? sizeBytes(typed) : readSetting(typed, row);
  if (value !== null && settingNamePattern.test(name)) return [name, value];
  throw invalid((row && settingProblem(null, row, typed)) ?? unknown);
}

/** The question to ask before `changes` are applied; null if they lower no retention. */
export function retentionQuestion(current: JsonSettings, changes: JsonSettings): string | null {
  const lowered = mapSettings(changes, (value, row, name) => {
    const [from, to] = [current[name] ?? row.default, value].map((each) => readSetting(each, row) ?? 0);
    if (row.retains === undefined || Number(to) >= Number(from)) return undefined;
    return { data: row.retains, step: `${name} from ${textOf(current[name], row)} to ${textOf(value, row)}` };
  });
  const steps = Object.values(lowered).map(({ step }) => step);
  const data = [...new Set(Object.values(lowered).map((each) => each.data))].join(" and ");
  return steps.length === 0 ? null : `Lower ${steps.join(" and ")}, and discard the ${data} beyond that?`;
}

/** The node omits the settings of the whole cluster for other spaces and without the role root, so they are not known to be unset. */
async function visibleDefaults(context: Context): Promise<JsonSettings> {
  const { enabled, roles } = await adminOf(context).auth();
  const seesAll = (context.globals.space ?? "default") === "default" && (!enabled || roles.includes("root"));
  return mapSettings(settingsJson(settingDefaults), (value, { id }) =>
    seesAll || id !== undefined ? value : undefined,
  );
}

function textOf(json: unknown, row: ClusterSetting): string {
  return typeof json === "number" ? settingText(json, row) : String(json);
}
