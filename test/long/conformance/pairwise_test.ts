/** The conformance suite over a pairwise selection of setups. test/extended/conformance_test.ts runs all of them. */
import { pairwiseSetups } from "../../conformance/matrix.ts";
import { conformanceSuite } from "../../conformance/suite.ts";

conformanceSuite(pairwiseSetups());
