/** What a node concludes from its mounts about a backup directory. The tables have the form that systemd 257 produces. */
import { expect, test } from "bun:test";
import { obstacleIn } from "../../src/host/sandbox.ts";

const service = String.raw`138 47 254:0 / / ro,nosuid shared:93 master:1 - ext4 /dev/vda rw
166 138 0:32 / /tmp rw,nosuid shared:109 master:17 - tmpfs tmpfs rw
167 166 254:1 / /tmp/covered rw shared:108 master:18 - ext4 /dev/vdb rw
168 138 0:40 / /dev ro,nosuid shared:111 - tmpfs tmpfs rw
170 168 0:25 / /dev/shm rw,nosuid shared:113 master:4 - tmpfs tmpfs rw
139 138 0:41 / /home ro,nosuid shared:116 - tmpfs tmpfs rw
179 138 0:24 /systemd/inaccessible/dir /root ro,nosuid shared:130 master:5 - tmpfs tmpfs rw
182 166 0:32 /systemd-private-5adc-proa.service-7Qwr7c/tmp /tmp rw shared:110 master:17 - tmpfs tmpfs rw
184 138 254:0 /var/tmp/systemd-private-5adc-proa.service-QyJJjm/tmp /var/tmp rw shared:133 master:1 - ext4 /dev/vda rw
185 184 254:0 /var/tmp/a\040b /var/tmp/a\040b rw shared:134 master:1 - ext4 /dev/vda rw
186 138 11:0 / /media ro shared:135 master:20 - iso9660 /dev/sr0 ro
`;

const obstacleOf = (mountInfo: string, path: string, unit = {}) =>
  obstacleIn({ mountInfo, setting: (name) => unit[name] ?? null, installedFor: null }, path)?.text ?? null;

test("the remedy names the directive that hides or protects a directory", () => {
  for (const [path, text] of Object.entries({
    "/var/tmp": "PrivateTmp=no and ReadWritePaths=-/var/tmp ",
    "/tmp/covered/b": "PrivateTmp=no",
    "/home": "ProtectHome=no",
    "/root": "ProtectHome=no",
    "/tmp2/100% b": 'add ReadWritePaths="-/tmp2/100%% b"',
    "/dev/b": "(PrivateDevices). Choose",
    "/dev/shm/b": "(RemoveIPC). Choose",
  }))
    expect(obstacleOf(service, path, { RemoveIPC: "yes" })).toContain(text);
});

test("the sandbox is not blamed for the mounts of the host", () => {
  for (const path of ["/var/tmp/a b/c", "/media", "/dev/shm"]) expect(obstacleOf(service, path)).toBe(null);
  const withHostTmp = service.replace(/^182 .*\n/m, "");
  const host = withHostTmp.replaceAll(/ master:\d+/g, "");
  for (const mounts of [withHostTmp, host]) expect(obstacleOf(mounts, "/tmp", { PrivateTmp: "yes" })).toBe(null);
  expect(obstacleOf(host.replaceAll(/ shared:\d+/g, ""), "/tmp", { PrivateTmp: "no" })).toBe(null);
});
