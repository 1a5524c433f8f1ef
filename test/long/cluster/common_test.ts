/** The common tests in virtual time. */
import { commonTests } from "../../cluster/common_suite.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

commonTests((body) => () => inVirtualTime(({ cluster }) => body(cluster)), { restMs: 400, spareTerms: 0 });
