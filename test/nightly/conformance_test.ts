/**
 * The conformance suite over a seeded third of the combinations of protocol, transport, identity, space and entry node.
 * `ALL_SETUPS=1` runs all of them.
 */
import { allSetups } from "../conformance/matrix.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { conformanceSuite } from "../conformance/suite.ts";
import { seededRandom } from "../../src/lib/random.ts";

const random = seededRandom(1);
conformanceSuite(allSetups.filter(() => runsAllSetups || random.integer(0, 2) === 0));
