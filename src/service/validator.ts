/** Checks the format and the limits of a request before anything else reads its bytes. */
import type { NodeService } from "../store/groups/mod.ts";
import type { GroupId } from "../raft/mod.ts";
import {
  type CommandLimits,
  floorLevel,
  supportedLevel,
  validationFailure,
  type ValidationFailure,
  validateCommands,
  validateQueries,
  commandHardLimits,
} from "../wire/mod.ts";
import { anonymousCaller } from "./access/caller.ts";
import { checkRules } from "./access/policy_limits.ts";
import { groupZero } from "./group.ts";
import type { ServiceLimits } from "./limits.ts";
import type { ServiceRequest } from "./request.ts";

type Sizes = "native" | "ceilings";

export class Validator {
  /** Indexed by feature level. Only the space `default` accepts commands that change the cluster. */
  private readonly byLevel: Record<Sizes, { readonly cluster: CommandLimits; readonly spaces: CommandLimits }[]> = {
    native: [],
    ceilings: [],
  };

  constructor(
    private readonly node: NodeService,
    private readonly limits: ServiceLimits,
  ) {}

  /** Why `request` is invalid; null if it is valid. The floor level counts as agreed, because writes wait for it. */
  check(request: ServiceRequest): ValidationFailure | null {
    const { kind, body, count, group, isFromLeader, hops, isFromEtcd, caller = anonymousCaller } = request;
    if (isFromLeader === true) return null; // checked when it is proposed
    // The first node has checked a forwarded request against the limits of its protocol, and against the cluster's level.
    // This node may not have applied that level yet.
    const isForwarded = hops > 0 && (caller.user === null || caller.isForwarded);
    const level = isForwarded ? supportedLevel : Math.max(floorLevel, this.node.view(groupZero).level);
    const sizes = isFromEtcd === true || isForwarded || request.hasLargeValue === true ? "ceilings" : "native";
    const check =
      kind === "write" ? validateCommands(body, this.commandLimits(group, sizes, level)) : validateQueries(body, level);
    if (!check.ok) return check;
    if (check.count !== count)
      return validationFailure(
        "INVALID_REQUEST",
        `Cannot ${kind}: the request declares ${count} but holds ${check.count}`,
      );
    const { queriesMax } = this.limits;
    if (kind === "write" || count <= queriesMax) return null;
    return validationFailure(
      "TOO_LARGE",
      `Cannot read: the request holds ${count} queries, the limit is ${queriesMax}`,
    );
  }

  private commandLimits(group: GroupId, sizes: Sizes, level: number): CommandLimits {
    let known = this.byLevel[sizes][level];
    if (known === undefined) {
      const cluster = {
        ...(sizes === "ceilings" ? commandHardLimits : { valueBytesMax: this.limits.valueBytesMax }),
        level,
        checkRules,
      };
      this.byLevel[sizes][level] = known = { cluster, spaces: { ...cluster, isOtherSpace: true } };
    }
    return group === groupZero ? known.cluster : known.spaces;
  }
}
