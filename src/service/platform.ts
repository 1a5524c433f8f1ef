/** Everything outside the process that the service uses, apart from its listening ports. */
import { type PasswordHasher, scryptHasher } from "../auth/passwords.ts";
import { type Platform, systemPlatform } from "../runtime/platform.ts";
import { openTarget } from "./backup/open_target.ts";
import type { BackupTarget, TargetOptions } from "./backup/target.ts";
import { resolveHost } from "./join/host_lookup.ts";

export interface ServicePlatform extends Platform {
  readonly passwords: PasswordHasher;
  residentBytes(): number;
  readonly resolveHost: typeof resolveHost;
  openBackupTarget(address: string, options: TargetOptions): Promise<BackupTarget>;
}

export const systemServicePlatform: ServicePlatform = {
  ...systemPlatform,
  passwords: scryptHasher,
  residentBytes: () => process.memoryUsage.rss(),
  resolveHost,
  openBackupTarget: (address, options) => openTarget(address, { ...options, env: process.env }),
};
