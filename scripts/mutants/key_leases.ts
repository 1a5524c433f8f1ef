/** Bugs in the leases that keys are attached to: when they end, and what goes with them. */
import { mutant, type Mutant } from "./mutant.ts";

export const keyLeasesMutants: readonly Mutant[] = [
  mutant("a lease of keys ends before its time", {
    file: "src/store/groups/lease_expiry.ts",
    find: "this.count(lease, this.now() + lease.remainingMs);",
    replace: "this.count(lease, this.now() + lease.remainingMs / 2);",
  }),
  mutant("a lease of keys ends in spite of its renewal", {
    file: "src/store/lease_commands.ts",
    find: "const lease = leases.at(command);",
    replace: "const lease = leases.get(command.id);",
  }),
  mutant("a lease of keys that came in an image is not counted", {
    file: "src/store/store.ts",
    find: "        this.leaseListener?.onReplaced();\n",
    replace: "",
  }),
  mutant("a lease of one key outlives it", {
    file: "src/store/leases.ts",
    find: "if (this.byId.get(id)?.keys.size === 0) this.end(id);",
    replace: "if (id < 0) this.end(id);",
  }),
  mutant("a lease of keys whose end was not proposed is forgotten", {
    file: "src/store/groups/lease_expiry.ts",
    find: "      this.reschedule(dueTimers, now);\n",
    replace: "      if (now < 0) this.reschedule(dueTimers, now);\n",
  }),
];
