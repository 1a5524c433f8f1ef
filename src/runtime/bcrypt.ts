/** Verifies bcrypt hashes in a background thread: natively on Bun, and with bcryptjs elsewhere. */
import process from "node:process";

/** bcrypt uses only this many bytes of a password. Bun would hash a longer password first, which etcd does not. */
const passwordBytesMax = 72;

const workerSource = `
  const { parentPort, workerData: { library, password, hash } } = process.getBuiltinModule("node:worker_threads");
  import(library).then(({ compareSync }) => parentPort.postMessage(compareSync(password, hash)));`;

export async function matchesBcrypt(password: string, hash: string): Promise<boolean> {
  if ("bun" in process.versions) return Bun.password.verify(Buffer.from(password).subarray(0, passwordBytesMax), hash);
  try {
    return await compareInWorker(password, hash);
  } catch {
    // A worker cannot import the library from a bundle. On the event loop, the library yields only every 100 ms.
    return (await import("bcryptjs")).compare(password, hash);
  }
}

export async function compareInWorker(password: string, hash: string): Promise<boolean> {
  // bun-ignore TS100082 Bun never calls this function
  const { Worker } = await import("node:worker_threads");
  const workerData = { library: libraryUrl(), password, hash };
  const worker = new Worker(workerSource, { eval: true, workerData });
  try {
    return await new Promise<boolean>((resolve, reject) => worker.once("message", resolve).once("error", reject));
  } finally {
    await worker.terminate();
  }
}

function libraryUrl(): string {
  // CommonJS has no `import.meta`. esbuild warns of that, except in a try block.
  try {
    return import.meta.resolve("bcryptjs");
  } catch (cause) {
    throw new Error("Cannot locate bcryptjs", { cause });
  }
}
