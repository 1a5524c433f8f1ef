/** Changes users and roles while clients write. A request authorized before a change must be authorized again. */
import { keyBytes, featureLevels, type RulesChange, writeLevel, writeRules } from "../../wire/mod.ts";
import { happens } from "../run/random_draws.ts";
import type { Faults } from "./fault.ts";

const secret = keyBytes("x");
const initialChanges: readonly RulesChange[] = [
  { kind: "addUser", name: "root", secret },
  { kind: "giveRole", name: "root", role: "root" },
  { kind: "enable", secret },
];

export const ruleFaults = {
  rules: ({ cluster, random, intervalMs, repeat }) => {
    repeat(intervalMs, () => {
      const togglesAuth = happens(random, 0.3);
      cluster.leader?.propose((writer, node) => {
        const { users, enabled } = node.rules(0);
        const other: RulesChange = togglesAuth
          ? enabled
            ? { kind: "disable" }
            : { kind: "enable", secret }
          : { kind: "setPassword", name: "root", secret };
        writeLevel(writer, featureLevels.users);
        writeRules(writer, users.size === 0 ? initialChanges : [other]);
        return 2;
      });
    });
  },
} satisfies Faults;
