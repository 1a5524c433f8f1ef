/** nginx as a reverse proxy on loopback. */
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

/** Runs `body` while nginx serves `locations` at `front`, a `host:port`. */
export function withNginx(
  { front, locations }: { readonly front: string; readonly locations: string },
  body: () => Promise<void>,
): Promise<void> {
  return inTempDirectory(async (directory) => {
    const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${directory};`);
    writeFileSync(
      join(directory, "conf"),
      `daemon off; master_process off; pid ${directory}/pid; events {}
      http { access_log off; ${paths.join(" ")} server { listen ${front}; ${locations} } }`,
    );
    const nginx = spawn("nginx", ["-e", join(directory, "log"), "-c", join(directory, "conf")], { stdio: "ignore" });
    const ended = once(nginx, "exit");
    try {
      await until("nginx listens", () => fetch(`http://${front}/`, { method: "HEAD" }).then(Boolean, () => false));
      await body();
    } finally {
      nginx.kill();
      await ended;
    }
  });
}
