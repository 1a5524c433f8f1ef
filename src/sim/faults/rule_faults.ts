/** Changes users and roles while clients write. A request authorized before a change must be authorized again. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { keyBytes, levelOf, type RulesChange, writeLevel, writeRules } from "../../wire/mod.ts";
import { happens } from "../run/random_draws.ts";
import { type Faults, meanGapMs } from "./fault.ts";

const secret = keyBytes("x");
const first: readonly RulesChange[] = [
  { kind: "addUser", name: "root", secret },
  { kind: "giveRole", name: "root", role: "root" },
  { kind: "enable", secret },
];

export const ruleFaults = {
  rules: (trouble) => {
    const { cluster, random, repeat } = trouble;
    repeat(meanGapMs(trouble), () => {
      const isSwitched = happens(random, 0.3);
      cluster.leader?.request(
        (node, answered) => {
          const { users, enabled, stamp } = node.rules(0);
          const other: RulesChange = isSwitched
            ? enabled
              ? { kind: "disable" }
              : { kind: "enable", secret }
            : { kind: "setPassword", name: "root", secret };
          const writer = new ByteWriter();
          writeLevel(writer, levelOf.users);
          writeRules(writer, users.size === 0 ? first : [other]);
          node.write(0, { commands: writer.take(), count: 2, stamp }, answered);
        },
        () => undefined,
      );
    });
  },
} satisfies Faults;
