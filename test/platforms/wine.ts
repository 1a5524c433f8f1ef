/**
 * Runs the Windows executable under wine 10, in a prefix of its own whose drive C is the working directory.
 *
 * On a busy machine, wine can deadlock in `NtTerminateProcess` after proa has finished. `proa.exe` then has one thread,
 * and the test times out.
 */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { execFileSync, installerEnvironment, spawnSync } from "../helpers/child_process.ts";
import type { Runner } from "./platforms.ts";

/**
 * The runtimes connect a child through Unix sockets, but a Windows program needs real pipes. Wine leaks stderr to the
 * nodes of a demo, so a byte marks its end.
 */
const piped = String.raw`set -o pipefail
  { : | { "$@" 3>&-; status=$?; printf '\4\n' >&2; exit $status; } 2>&1 >&3 | sed -un '/\x04$/{s///;/./p;q};p' >&2 3>&-; } 3>&1 | cat`;

/** The first call downloads wine into the cache. */
export function withWine(executable: string, directory: string): Runner {
  const script = join(import.meta.dir, "../../scripts/wine.sh");
  const programs = execFileSync(script, [], { env: installerEnvironment, encoding: "utf8" }).trim();
  const [wine, server, prefix] = [join(programs, "wine"), join(programs, "wineserver"), join(directory, "wine")];
  const env = {
    WINEPREFIX: prefix,
    WINEDEBUG: "-all",
    WINEDLLOVERRIDES: "mscoree,mshtml,winemenubuilder.exe=", // no .NET, browser or desktop menus
    LANG: "C.UTF-8",
    TMPDIR: undefined, // wine would pass this Unix path on to the program
  };
  const close = (): void => {
    for (const flag of ["--kill", "--wait"]) spawnSync(server, [flag], { env, stdio: "ignore" }); // only that of this prefix
  };
  mkdirSync(join(prefix, "dosdevices"), { recursive: true });
  for (const link of ["drive_c", "dosdevices/c:"]) symlinkSync(directory, join(prefix, link));
  symlinkSync("/", join(prefix, "dosdevices/z:"));
  try {
    // The services of wine start now, or they would keep the output of the first command open.
    execFileSync(server, ["--persistent=600"], { env, stdio: "ignore" });
    execFileSync(wine, ["cmd", "/c", "exit"], { env, stdio: "ignore" });
  } catch (error) {
    close();
    throw error;
  }
  return { command: ["bash", "-c", piped, "bash", wine, executable], env, lacksInputPipe: true, close }; // Bun can stream only from a named pipe
}
