/** The messages that etcd stores in its database besides `KeyValue`. */
import { Permission, UserAddOptions } from "./auth_messages.ts";
import { bytes, id, int64, many, message, one, string } from "./schema.ts";

export const StoredLease = message({ ID: id(1), TTL: int64(2), RemainingTTL: int64(3) });
export const StoredUser = message({
  name: string(1),
  password: bytes(2),
  roles: many(string(3)),
  options: one(4, () => UserAddOptions),
});
export const StoredRole = message({ name: string(1), keyPermission: many(one(2, () => Permission)) });
