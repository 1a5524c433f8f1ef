/** `proa cluster set`. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { retentionQuestion, settingText } from "./setting_text.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { noteCommand } from "../../client/suggested_commands.ts";
import { adminOf } from "../../client/client.ts";

const bytesOfUnit: Readonly<Record<string, number>> = { "": 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 };

/** Each assignment is NAME=VALUE. The node validates the names. */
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
    await confirmAtTerminal(options, output, async () => retentionQuestion(await admin.settings(), changes));
  const settings = isChange ? await admin.changeSettings(changes) : await admin.settings();
  // Scripts get sizes in bytes.
  const lines = Object.entries(settings).map(
    ([name, value]) => `${name}=${stdoutIsTerminal() ? settingText(name, value) : String(value)}`,
  );
  if (isChange) output.confirmation(settings, lines.join("\n"));
  else output.result(settings, () => `${lines.join("\n")}\n`);
  if ("history_age" in changes && settings.history_age !== undefined) {
    const bytes = settingText("history_bytes", settings.history_bytes);
    output.note(
      `history is kept for at least ${settings.history_age}, as long as it fits in history_bytes (${bytes}) and in memory`,
    );
  }
  if ("backup_to" in changes && "backup_to" in settings)
    noteCommand("the first backup starts now; see its result with proa backup status", context);
}

function parseAssignment(text: string): readonly [string, number | string] {
  const [, textual, value = ""] = /^(history_age|backup_to|backup_interval|backup_recipients)=(.*)$/s.exec(text) ?? [];
  if (textual !== undefined) return [textual, value];
  const [, name, digits, unit] = /^([a-z_]+)=(\d{1,15})(|KiB|MiB|GiB)$/.exec(text) ?? [];
  const factor = bytesOfUnit[unit ?? ""];
  if (name !== undefined && factor !== undefined) return [name, Number(digits) * factor];
  throw new ProaError(
    "USAGE",
    `Cannot set ${JSON.stringify(text)}: expected NAME=NUMBER, such as history_bytes=64MiB`,
    {
      hint: "proa cluster set shows the names",
    },
  );
}
