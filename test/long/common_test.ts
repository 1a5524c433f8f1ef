/** The common tests on processes. With this election timeout, a busy machine does not look like a fault. */
import { commonTests } from "../cluster/common_suite.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";

commonTests(shareCluster(3, ["--election-timeout", "1500ms"], { allowsFaults: true }), { restMs: 5, spareTerms: 1 });
