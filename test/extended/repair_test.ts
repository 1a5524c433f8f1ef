/** After a repair or recovery that succeeds, the node starts, whichever file was corrupt. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withHosts } from "../e2e/host.ts";

test(
  "a repair or recovery either fails or leaves a node that starts",
  withHosts(async (a, b, c) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    const joining = `PROA_JOIN_TOKEN=${await a.token()} proa node start --join ${a.service} --data data`;
    for (const host of [b, c]) await host.start(`${joining} --advertise ${host.at}`, "is a voter");
    await c.ok("proa put key value && proa space create own --voters 3 && proa put key only-copy --space own");
    await c.ok("proa node stop --data data && rm -f data/*-reserve && cp -a data intact");
    const flipAfter = (file: string, text: string): void => {
      const bytes = readFileSync(join(c.home, "data", file));
      for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
        bytes.writeUInt8(bytes.readUInt8(at + text.length) ^ 1, at + text.length);
      writeFileSync(join(c.home, "data", file), bytes);
    };

    const repair = `proa node repair --data ${c.home}/data`;
    for (const [corrupt, exit, message] of [
      [() => c.ok("rm data/raft.db"), 3, "space own has no quorum without it"],
      [() => c.ok(": > data/raft.db"), 3, "space own has no quorum without it"],
      [() => flipAfter("raft.db", "only-"), 3, "of group 1"],
      [() => c.ok(": > data/security.json; : > data/security.copy.json"), 9, "or delete it, and repeat the repair"],
      [() => c.ok(": > data/codec.json"), 9, "codec.json is corrupt"],
    ] as const) {
      await corrupt();
      await a.fails(repair, exit, message);
      await c.ok("test ! -e data/repair.incomplete && rm -r data && cp -a intact data");
    }

    for (const [file, command] of [
      ["node.crt", repair],
      ["member.json", `proa node recover --yes --data ${c.home}/data`],
    ] as const) {
      flipAfter("raft.db", '"node_id":');
      await c.ok(`rm data/pki/README && : > data/joining.json && sed -i 's/[A:]/!/' data/pki/${file}`);
      if (command !== repair) await b.kill(); // a recovery refuses beside a quorum
      await a.ok(command);
      await c.start("proa node start --existing --data data", "node 3 serving");
      await c.ok(`proa wait ready -e ${c.service}`);
      expect(await c.ok(`proa get key --space own -e ${c.service}`)).toBe("only-copy");
      await c.ok("proa node stop --data data");
    }
  }),
);
