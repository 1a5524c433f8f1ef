/** Changes users and roles while clients write. A request authorized before a change must be authorized again. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { keyBytes, featureLevels, type RulesChange, writeLevel, writeRules } from "../../wire/mod.ts";
import { happens } from "../run/random_draws.ts";
import { type Faults, meanIntervalMs } from "./fault.ts";

const secret = keyBytes("x");
const initialChanges: readonly RulesChange[] = [
  { kind: "addUser", name: "root", secret },
  { kind: "giveRole", name: "root", role: "root" },
  { kind: "enable", secret },
];

export const ruleFaults = {
  rules: (context) => {
    const { cluster, random, repeat } = context;
    repeat(meanIntervalMs(context), () => {
      const togglesAuth = happens(random, 0.3);
      cluster.leader?.request(
        (node, onResponse) => {
          const { users, enabled, stamp } = node.rules(0);
          const other: RulesChange = togglesAuth
            ? enabled
              ? { kind: "disable" }
              : { kind: "enable", secret }
            : { kind: "setPassword", name: "root", secret };
          const writer = new ByteWriter();
          writeLevel(writer, featureLevels.users);
          writeRules(writer, users.size === 0 ? initialChanges : [other]);
          node.write(0, { commands: writer.take(), count: 2, stamp }, onResponse);
        },
        () => undefined,
      );
    });
  },
} satisfies Faults;
