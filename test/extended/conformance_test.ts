/** The conformance suite over all combinations of protocol, transport, identity, space and entry node. */
import { allSetups } from "../conformance/matrix.ts";
import { conformanceSuite } from "../conformance/suite.ts";

conformanceSuite(allSetups);
