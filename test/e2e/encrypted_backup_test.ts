/** Encrypted backups over every entry point, checked with Debian's `age`. */
import { expect, test } from "bun:test";
import { pki, withHosts } from "./host.ts";
import { missing, leftOut } from "../helpers/tools.ts";
import { freePort } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";

const noAge = missing(["age", "age-keygen", "curl", "etcdctl", "jq"]);

test.skipIf(noAge !== null)(
  `with recipients, every way to save a backup encrypts it${leftOut(noAge)}`,
  withHosts(async (a, b) => {
    const etcdPort = await freePort();
    await a.start(`proa node start --init --advertise ${a.at} --etcd-port ${etcdPort}`);
    await b.start(
      `PROA_JOIN_TOKEN=${await a.token()} proa node start --join ${a.service} --advertise ${b.at}`,
      "is a voter",
    );
    await a.ok("proa put k v && proa space create far --voters 2 && proa put k v --space far");
    await a.ok('mkdir auto && proa cluster set backup_to="$PWD/auto"');
    expect((await a.run("proa doctor")).stdout).toContain("backups are not encrypted");

    await a.ok("age-keygen -o one.txt && age-keygen -o two.txt && age-keygen -o other.txt");
    await a.fails('proa cluster set backup_recipients="$(tail -1 one.txt)"', 2, "is a secret key");
    await a.fails('proa cluster set backup_recipients="$(age-keygen -y one.txt)x"', 2, "not a valid public key");
    await a.ok('proa cluster set backup_recipients="$(age-keygen -y one.txt), $(age-keygen -y two.txt)"');
    const listed = await a.ok("proa cluster set");
    const keys = '"$(age-keygen -y one.txt)" "$(age-keygen -y two.txt)"';
    await a.ok(
      `printf '\\357\\273\\277# Ada, ops\\r\\n%s\\r\\n\\r\\n# was ssh-rsa,\\r\\n%s # new\\r\\n' ${keys} > recipients.txt`,
    );
    expect(await a.ok('proa cluster set backup_recipients="$(cat recipients.txt)"')).toBe(listed);
    await a.fails('proa cluster set backup_recipients="# none"', 2, "specify from 1 to 16 recipients");
    await a.fails('proa cluster set backup_recipients="$(cat one.txt)"', 2, "is a secret key");
    await a.ok('proa backup save three --recipient "$(cat recipients.txt)" --recipient "$(age-keygen -y other.txt)"');
    for (const name of ["one", "two", "other"]) await a.ok(`age -d -i ${name}.txt three > /dev/null`);
    await until("an encrypted backup", async () => /^file .*\.age$/m.test(await a.ok("proa backup status")));
    expect((await a.run("proa doctor")).stdout).not.toContain("not encrypted");

    const tls = `--cacert ${pki}/ca.crt --cert ${pki}/root.crt --key ${pki}/root.key`;
    await a.ok("proa backup ls --json | jq -e '.backups[-1].modifiedAt > 0'");
    await a.ok(`cp "$(proa backup ls --json | jq -r '.backups[-1].address')" scheduled`);
    await a.ok("proa backup save cli && proa backup save - > piped && proa backup save --all all");
    await a.ok(`curl -sf ${tls} -o http https://${a.service}/v1/snapshot`);
    await a.ok(`curl -sf ${tls} -o space https://${a.service}/v1/spaces/far/snapshot`);
    await a.ok(`etcdctl ${tls} --endpoints https://127.0.0.1:${etcdPort} snapshot save etcdctl`);
    await b.ok(`proa node stop && proa backup save --data .local/state/proa/node ${a.home}/offline`);
    for (const file of ["scheduled", "cli", "piped", "all/far.snapshot", "http", "space", "etcdctl", "offline"]) {
      const info = await a.ok(`proa backup info ${file} --identity one.txt --identity other.txt`);
      expect(info).toContain("far: revision 2, 1 keys");
      expect(await a.ok(`age -d -i two.txt ${file} | proa backup info -`)).toBe(info);
    }

    await a.fails('proa backup info cli --identity "$(tail -1 one.txt)"', 2, "not the secret key itself");
    await a.fails("proa backup info auto", 2, "--identity FILE");
    await a.fails("proa backup info cli --identity other.txt", 8, "encrypted to other keys");
    await a.fails("head -c -1 cli > cut && proa backup info cut --identity one.txt", 9, "corrupt or truncated");
    const stale = "proa backup save --consistency stale --space default";
    await a.ok(`${stale} --recipient none - | proa backup info -`);
    await a.ok(`${stale} --recipient "$(age-keygen -y other.txt)" - | gzip | proa backup info - --identity other.txt`);

    await a.ok("sed 's/$/\r/' one.txt | iconv -t UTF-16 > windows.txt");
    await a.ok("proa backup restore all --identity windows.txt --data from-all");
    await a.ok("proa node stop && proa backup restore auto --identity - --data restored < one.txt");
    await a.start(`proa node start --init --advertise ${a.at} --data restored`);
    expect(await a.ok("proa get k --space far")).toBe("v");
  }),
);
