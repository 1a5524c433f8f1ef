/** The commands that handle all values need much less memory than the data. */
import { expect, test } from "bun:test";
import { linkSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withHosts } from "../e2e/host.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const [keyCount, valueBytes] = [1312, 500 * 1024];
const reason = missing(["time"]);

test.skipIf(reason !== null)(
  `commands handle 640 MiB of values in less than half as much memory${leftOut(reason)}`,
  withHosts(async (a) => {
    const measure = async (line: string): Promise<void> => {
      await a.ok(`env time -o peak -f %M proa ${line}`);
      const peakBytes = 1024 * Number(readFileSync(join(a.home, "peak"), "utf8"));
      expect(peakBytes, line).toBeLessThan((keyCount * valueBytes) / 2);
    };
    const node = `--id 1 --servers 1,${a.at}`;
    Object.assign(a.options.env, { PROA_ENDPOINTS: a.service, PROA_TIMEOUT: "5m" });
    mkdirSync(join(a.home, "files"));
    writeFileSync(join(a.home, "value"), "v".repeat(valueBytes));
    for (let n = 0; n < keyCount; n++) linkSync(join(a.home, "value"), join(a.home, "files", `k${n}`));

    await a.start(`proa node start ${node} --data data`);
    await measure("kv import files --prefix p/ --delete");
    await measure("kv import files --prefix p/ --dry-run");
    await measure("kv export copy --prefix p/ --format dir");
    await a.ok("diff -r files copy && rm -r copy && proa node stop --data data");
    await measure("log verify data");
    await measure("node recover --yes --data data");
    await measure("backup save backup.snapshot --data data");
    await a.ok("rm -r data data.old && gzip -1 backup.snapshot");
    await measure("backup info backup.snapshot.gz");
    await measure(`backup restore backup.snapshot.gz ${node} --data data`);
    await a.start(`proa node start ${node} --data data`);
    await a.ok("proa kv export copy --prefix p/ --format dir && diff -r files copy");
  }),
);
