/** `proa cluster set`. */
import type { Context } from "../../context.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { adminOf } from "../../client/client.ts";

const bytesOfUnit: Readonly<Record<string, number>> = { "": 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 };

/** Each assignment is NAME=VALUE. The node validates the names. */
export async function set(assignments: readonly string[], context: Context): Promise<void> {
  const admin = adminOf(context);
  const changes = Object.fromEntries(assignments.map(parseAssignment));
  const settings = assignments.length === 0 ? await admin.settings() : await admin.changeSettings(changes);
  context.output.result(settings, () =>
    Object.entries(settings)
      .map(([name, value]) => `${name}=${String(value)}\n`)
      .join(""),
  );
  if ("backup_to" in changes && "backup_to" in settings)
    context.output.note("the first backup starts now; see its result with proa backup status");
}

function parseAssignment(text: string): readonly [string, number | string] {
  const [, textual, value = ""] = /^(backup_to|backup_interval|backup_recipients)=(.*)$/s.exec(text) ?? [];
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
