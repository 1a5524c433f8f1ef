/** `npm run test:programs [-- NAME...]`: runs real programs on three members with TLS, and kills the leader. */
import { withSite } from "../test/helpers/etcd_site.ts";
import { missing } from "../test/helpers/tools.ts";
import { kubernetes } from "../test/programs/kubernetes.ts";
import { patroni } from "../test/programs/patroni.ts";

const scenarios = new Map(Object.entries({ kubernetes, patroni }));
const chosen = process.argv.slice(2);

for (const name of chosen.length > 0 ? chosen : scenarios.keys()) {
  try {
    const scenario = scenarios.get(name);
    if (scenario === undefined) throw new Error(`choose from ${[...scenarios.keys()].join(", ")}`);
    const reason = missing(["curl", "etcdctl", ...scenario.programs]);
    if (reason !== null) throw new Error(reason);
    await withSite((site) => scenario.run(site, (result) => console.log(`${name}: ${result}`)));
  } catch (error) {
    console.error(`${name}: FAILED: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
  }
}
