/** `proa cluster set`. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { checkChanges, parseAssignment, unsetBackupSettings } from "./setting_changes.ts";
import { retentionQuestion, settingText } from "./setting_text.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import { adminOf } from "../../client/client.ts";

/** Each assignment is NAME=VALUE. */
export async function set(
  assignments: readonly string[],
  options: { readonly yes: boolean },
  context: Context,
): Promise<void> {
  const { output } = context;
  const admin = adminOf(context);
  const changes = Object.fromEntries(assignments.map(parseAssignment));
  const isChange = assignments.length > 0;
  if (isChange)
    await confirmAtTerminal(options, output, async () => {
      const question = retentionQuestion(await admin.settings().catch(failAs("change settings")), changes);
      if (question !== null) await checkChanges(changes);
      return question;
    });
  const settings = isChange ? await admin.changeSettings(changes) : await admin.settings();
  // Scripts get sizes in bytes, and only the settings that are set.
  const listsAll = !isChange && stdoutIsTerminal() && output.mode === "table";
  const lines = Object.entries(listsAll ? await withUnset(settings, context) : settings).map(
    ([name, value]) => `${name}=${stdoutIsTerminal() ? settingText(name, value) : String(value)}`,
  );
  output.result(settings, () => `${lines.join("\n")}\n`);
  if ("history_age" in changes && settings.history_age !== undefined) {
    const bytes = settingText("history_bytes", settings.history_bytes);
    output.note(
      `history is kept for at least ${settings.history_age}, as long as it fits in history_bytes (${bytes}) and in memory`,
    );
  }
  if ("backup_to" in changes && "backup_to" in settings)
    noteCommand("the first backup starts now; see its result with proa backup status", context);
}

/** The node omits the backup settings for other spaces and without the role root, so they are not known to be unset. */
async function withUnset(settings: object, context: Context): Promise<object> {
  const { enabled, roles } = await adminOf(context).auth();
  const seesBackups = (context.globals.space ?? "default") === "default" && (!enabled || roles.includes("root"));
  const store = Object.entries(settings).filter(([name]) => !(name in unsetBackupSettings));
  return { ...Object.fromEntries(store), history_age: "none", ...(seesBackups && unsetBackupSettings), ...settings };
}
