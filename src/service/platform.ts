/** Everything outside the process that the service uses, apart from its listening ports. */
import { type PasswordHasher, scryptHasher } from "../auth/passwords.ts";
import { type Platform, systemPlatform } from "../runtime/platform.ts";
import { openTarget } from "./backup/open_target.ts";
import type { BackupTarget, TargetOptions } from "./backup/target.ts";
import { type Cryptography, x509Cryptography } from "./join/cryptography.ts";
import { resolveHost } from "./join/host_lookup.ts";

export interface ServicePlatform extends Platform {
  readonly passwords: PasswordHasher;
  readonly cryptography: Cryptography;
  readonly resolveHost: typeof resolveHost;
  openBackupTarget(address: string, options: TargetOptions): Promise<BackupTarget>;
}

export const systemServicePlatform: ServicePlatform = {
  ...systemPlatform,
  passwords: scryptHasher,
  cryptography: x509Cryptography,
  resolveHost,
  openBackupTarget: (address, options) => openTarget(address, { ...options, env: process.env }),
};
