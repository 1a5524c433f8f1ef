/** Hosts on one bridge. Each has its own network namespace, host name and files, and resolves the names of the others. */
import { test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Host } from "../e2e/host.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";

/** Defines a test that runs on such hosts. It requires root and `programs`. */
export function hostsTest(
  title: string,
  programs: readonly string[],
  ...network: Parameters<typeof withNetwork>
): void {
  const reason = missing(["unshare", "nsenter", "ip", "curl", ...programs], { root: true });
  test.skipIf(reason !== null)(`${title}${leftOut(reason)}`, () => withNetwork(...network), 240_000);
}

/** Runs `body` with a function that returns the host of a name. The home directory of each host is its `/mnt`. */
function withNetwork(names: readonly string[], body: (host: (name: string) => Host) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const addresses = names.map((name, index) => `10.77.0.${index + 1} ${name}\n`);
    writeFileSync(join(directory, "hosts"), `127.0.0.1 localhost\n${addresses.join("")}`);
    const setup = [
      `mount -t tmpfs none /run; mount --bind ${directory}/hosts /etc/hosts; ip link add br0 up type bridge`,
      `echo nameserver 127.0.0.53 > /run/resolv.conf; [ ! -e /etc/resolv.conf ] || mount --bind /run/resolv.conf /etc/resolv.conf`,
      ...names.map(
        (_, i) => `ip netns add n${i}; ip link add v${i} up master br0 type veth peer name eth0 netns n${i}
          ip -n n${i} addr add 10.77.0.${i + 1}/24 dev eth0; ip -n n${i} link set eth0 up; ip -n n${i} link set lo up`,
      ),
      "echo ready; exec cat", // holds the namespaces until this process closes the pipe
    ];
    const holder = spawn("unshare", ["--net", "--mount", "sh", "-ec", setup.join("\n")], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    await Promise.race([once(holder.stdout, "data"), once(holder, "exit")]);
    if (holder.exitCode !== null) throw new Error("cannot create the network");
    const hosts = names.map((name, i) => {
      const home = join(directory, name);
      const isolate = `hostname ${name}; mount --bind ${home} /mnt; mount -t tmpfs none ${directory}; cd /mnt; HOME=/mnt exec "$@"`;
      const enter = `nsenter --target ${holder.pid} --net --mount ip netns exec n${i} unshare --uts sh -ec`;
      return new Host(home, [...enter.split(" "), isolate, "sh"]);
    });
    try {
      await body((name) => {
        const host = hosts[names.indexOf(name)];
        if (host === undefined) throw new Error(`unknown host ${name}`);
        return host;
      });
    } finally {
      await Promise.all(hosts.map((host) => host.kill()));
      holder.stdin.end();
    }
  });
}
