// Runs a replica of the ledger. Arguments: ID SERVERS. Each line of input is "deposit TO CENTS",
// "transfer FROM TO CENTS" or "balance NAME".
import process from "node:process";
import { createInterface } from "node:readline";
import { startReplica } from "proa/raft";
import { Ledger } from "./ledger.ts";

const [id = "1", servers = "1,127.0.0.1:4001"] = process.argv.slice(2);
const replica = await startReplica({ id: Number(id), servers, data: `ledger-${id}`, machine: () => new Ledger() });

for await (const line of createInterface({ input: process.stdin })) {
  if (line.trim() !== "") console.log(JSON.stringify(await execute(line.trim().split(/\s+/)).catch(String)));
}
await replica.stop();

async function execute([verb, first = "", second = "", third = ""]: string[]): Promise<unknown> {
  if (verb === "deposit") return replica.propose({ to: first, cents: Number(second) });
  if (verb === "transfer") return replica.propose({ from: first, to: second, cents: Number(third) });
  if (verb === "balance") return replica.read(first);
  throw new Error("Expected deposit, transfer or balance");
}
