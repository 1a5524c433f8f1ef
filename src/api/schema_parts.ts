/** The building blocks of the schemas. */
import { z } from "zod";
import { durationMs } from "../lib/duration.ts";
import { settingNames, settingBounds, type Settings } from "../wire/mod.ts";

export const number = z.int().nonnegative();
export const ids = z.array(z.int().positive());
export const text = z.string();
const base64 = z.string().meta({ contentEncoding: "base64" });

export const duration = text.describe("a duration such as 1500ms, 30s, 1h30m or 7d");

/** The two JSON fields for bytes: the first for valid UTF-8, and the second otherwise. */
export function bytes<Name extends string>(name: Name): BytesFields<Name> {
  return { [name]: text.optional(), [`${name}_b64`]: base64.optional() } as BytesFields<Name>;
}

type BytesFields<Name extends string> = Record<Name | `${Name}_b64`, z.ZodOptional<z.ZodString>>;

export const backupSettings = z
  .object({
    backup_to: z.string().trim().max(1024).describe("an absolute directory, s3://BUCKET/PREFIX, or none"),
    backup_interval: z
      .string()
      .refine((text) => (durationMs(text, () => undefined) ?? 0) >= 1000)
      .describe("a duration of at least 1s, such as 30m, 6h or 1d"),
    backup_keep: z.int().min(1).max(100_000).describe("a number of backups from 1 to 100000"),
    backup_keep_daily: z.int().min(0).max(100_000).describe("a number of days from 0 to 100000"),
    backup_keep_weekly: z.int().min(0).max(100_000).describe("a number of weeks from 0 to 100000"),
    backup_recipients: z.string().max(40_000).describe("public keys of age, separated by commas, or none"),
  })
  .partial();

export const storeSettings = {
  ...(Object.fromEntries(
    settingNames.map((name) => [name, z.int().min(settingBounds[name].min).max(settingBounds[name].max)]),
  ) as Record<Exclude<keyof Settings, "history_age">, z.ZodInt>),
  history_age: text.optional().describe("a duration such as 24h or 7d, or none; omitted while it is off"),
};

export const access = z.enum(["read", "write", "readwrite"]);
/** A key, all keys that begin with a prefix, or those from `start` up to `end`. */
export const keyRange = { ...bytes("key"), ...bytes("prefix"), ...bytes("start"), ...bytes("end") };

export const tokenExpiry = z.object({ id: text.max(64), expires_at: number.describe("milliseconds since 1970") });
export const tokenExpiriesMax = 500;
export const tokenExpiries = z.object({ tokens: z.array(tokenExpiry).max(tokenExpiriesMax) });
