/** The common tests in virtual time. The release check also runs them on processes, to show that both behave alike. */
import { commonTests } from "../../cluster/common_suite.ts";
import { shareCluster } from "../../cluster/shared_cluster.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { runsAllSetups } from "../../helpers/all_setups.ts";

commonTests((body) => () => inVirtualTime(({ cluster }) => body(cluster)), { restMs: 400, spareTerms: 0 });

// With this election timeout, a busy machine does not look like a fault.
if (runsAllSetups)
  commonTests(shareCluster(3, ["--election-timeout", "1500ms"], { allowsFaults: true }), { restMs: 5, spareTerms: 1 });
