/** Verifies bcrypt hashes: on Bun in a background thread, elsewhere in short slices on the event loop. */
import process from "node:process";

/** bcrypt uses only this many bytes of a password. Bun would hash a longer password first, which etcd does not. */
const passwordBytesMax = 72;

export async function matchesBcrypt(password: string, hash: string): Promise<boolean> {
  const bytes = Buffer.from(password).subarray(0, passwordBytesMax);
  if ("bun" in process.versions) return Bun.password.verify(bytes, hash);
  return (await import("./sliced_bcrypt.ts")).matchesInSlices(bytes, hash);
}
