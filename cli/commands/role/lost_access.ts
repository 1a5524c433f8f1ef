/** Finds a grant that would take access away. A role has one permission on a range, and a node replaces it, as etcd does. */
import { escapeName } from "../../output/escape.ts";
import { permissionCells } from "./permission_text.ts";
import type { Json } from "../../../src/api/types.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { rightJson, rightOf } from "../../../src/service/access/rules_json.ts";

type Grants = NonNullable<Json<"roleChange">["grant"]>;

const textOf = (right: Grants[number]): string => JSON.stringify(rightJson(rightOf(right)));

/** Throws PRECONDITION_FAILED if one of `grants` would replace another access of the role. None is `readwrite`. */
export function rejectLostAccess({ name, rights }: Json<"role">, grants: Grants): void {
  for (const grant of grants) {
    const granted = textOf(grant);
    const lost = rights.find(
      (right) => right.access !== grant.access && textOf({ ...right, access: grant.access }) === granted,
    );
    if (lost === undefined) continue;
    const [access, keys] = permissionCells(lost);
    const action = `change the role ${escapeName(name)}`;
    const problem = `${grant.access} would replace its permission ${access} on ${keys}`;
    const hint = `to allow both, grant readwrite; to allow only ${grant.access}, add --replace`;
    throw new ProaError("PRECONDITION_FAILED", { action, problem }, { hint });
  }
}
