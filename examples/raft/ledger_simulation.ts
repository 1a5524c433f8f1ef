// Tests the ledger on a simulated cluster with crashes, partitions and lost messages.
import assert from "node:assert";
import { simulate } from "proa/raft/testing";
import { Ledger } from "./ledger.ts";

const names = ["alice", "bob", "carol"];

const report = simulate({
  seeds: 5,
  machine: () => new Ledger(),
  command: (random) => {
    const deposit = { to: random.pick(names), cents: random.integer(1, 100) };
    return random.next() < 0.2 ? deposit : { ...deposit, from: random.pick(names) };
  },
  query: (random) => random.pick(names),
  invariant: (ledger) => {
    let total = 0;
    for (const { name, cents } of ledger.accounts()) {
      assert(cents >= 0, `${name} is overdrawn`);
      total += cents;
    }
    assert(total === ledger.deposited, "the balances do not add up to the deposits");
  },
});
console.log(JSON.stringify(report));
