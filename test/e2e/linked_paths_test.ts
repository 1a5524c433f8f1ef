/** Commands recognize a file that is named through a symbolic link. */
import { expect, test } from "bun:test";
import { withHosts } from "./host.ts";

test(
  "a node keeps its certificate and its context, and imported files stay while a link uses them",
  withHosts(async (a) => {
    await a.start(`proa node start --init --advertise ${a.at} --data node`, "administrator context saved");
    await a.kill();
    await a.ok("ln -s node link");
    await a.start("proa node start --data link --cert node/pki/node.crt");
    await a.ok("proa context export file.json && proa context import file.json --name imported");
    expect(await a.ok("proa context ls")).not.toContain("proa-2");
    await a.ok("ln -s .config/proa/contexts/imported files");
    await a.ok(`proa context add linked -e ${a.service} --cert files/client.crt && proa context rm imported`);
    await a.ok("proa --context linked put k v");
  }),
);
