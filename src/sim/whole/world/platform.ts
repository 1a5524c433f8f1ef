/** The platform of one simulated process. */
import { createHash } from "node:crypto";
import type { Clock } from "../../../store/groups/mod.ts";
import type { Platform } from "../../../runtime/platform.ts";
import { pause } from "../../../client/retry.ts";
import type { SimProcess, Sockets } from "./sockets.ts";
import type { Random } from "../../../lib/random.ts";
import { SimWebSocket, simFetch } from "./http.ts";
import type { PasswordHasher } from "../../../auth/passwords.ts";
import type { BackupTarget } from "../../../service/backup/target.ts";

export const wallEpochMs = Date.UTC(2030, 0, 1);

export function simPlatform(sockets: Sockets, process: SimProcess, clock: Clock, random: Random): Platform {
  return {
    clock,
    wallTime: () => wallEpochMs + Math.floor(sockets.timeline.now),
    randomBytes: (length) => Uint8Array.from({ length }, () => random.integer(0, 255)),
    openWebSocket: (endpoint, path, { headers = {} }) => new SimWebSocket(sockets, process, endpoint, path, headers),
    fetch: (url, request) => simFetch(sockets, process, url, request),
  };
}

/** Takes as much virtual time as scrypt takes real time, and produces digests of the same format. */
export function simHasher(clock: Clock): PasswordHasher {
  const digestOf = async (password: string): Promise<Uint8Array> => {
    await pause(clock, 60);
    return Uint8Array.of(1, 15, 8, 1, ...createHash("sha384").update(password).digest());
  };
  return { digestOf, isPassword: async (password, digest) => Buffer.compare(await digestOf(password), digest) === 0 };
}

/** A backup target in memory, which all nodes share. Each request takes a few milliseconds on `clock`. */
export function memoryTarget(address: string, files: Map<string, Uint8Array>, clock: Clock): BackupTarget {
  const request = (): Promise<void> => pause(clock, 10);
  return {
    addressOf: (name) => `${address}/${name}`,
    list: () => request().then(() => [...files].map(([name, { length }]) => ({ name, bytes: length }))),
    async write(name, chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) {
        parts.push(new Uint8Array(chunk));
        await request();
      }
      files.set(name, Buffer.concat(parts));
    },
    async *read(name) {
      await request();
      yield files.get(name) ?? new Uint8Array(0);
    },
    remove: (name) => request().then(() => void files.delete(name)),
  };
}
