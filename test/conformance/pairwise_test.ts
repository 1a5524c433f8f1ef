/** The conformance suite over a pairwise selection of setups. test/nightly/conformance_test.ts runs all of them. */
import { pairwiseSetups } from "./matrix.ts";
import { conformanceSuite } from "./suite.ts";

conformanceSuite(pairwiseSetups());
