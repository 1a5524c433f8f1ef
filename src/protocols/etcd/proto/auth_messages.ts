/** The messages of the Auth service of etcd, with their numbers. */
import { header } from "./kv_messages.ts";
import { bool, bytes, enumeration, int64, many, message, type MessageOf, one, string } from "./schema.ts";

export const AuthStatusResponse = message({ header, enabled: bool(2), authRevision: int64(3) });
export const AuthenticateRequest = message({ name: string(1), password: string(2) });
export const AuthenticateResponse = message({ header, token: string(2) });

export const UserAddOptions = message({ no_password: bool(1) });
export const UserAddRequest = message({
  name: string(1),
  password: string(2),
  options: one(3, () => UserAddOptions),
  hashedPassword: string(4),
});
/** A request that names a user. */
export const NameRequest = message({ name: string(1) });
export const RolesResponse = message({ header, roles: many(string(2)) });
export const UserListResponse = message({ header, users: many(string(2)) });
export const ChangePasswordRequest = message({ name: string(1), password: string(2), hashedPassword: string(3) });
export const UserGrantRoleRequest = message({ user: string(1), role: string(2) });
export const UserRevokeRoleRequest = message({ name: string(1), role: string(2) });

export const permissionTypes = ["READ", "WRITE", "READWRITE"] as const;
export const Permission = message({ permType: enumeration(1, permissionTypes), key: bytes(2), range_end: bytes(3) });
export type Permission = MessageOf<typeof Permission>;
/** A request that names a role. */
export const RoleRequest = message({ role: string(1) });
export const RoleGetResponse = message({ header, perm: many(one(2, () => Permission)) });
export const RoleGrantRequest = message({ name: string(1), perm: one(2, () => Permission) });
export const RoleRevokeRequest = message({ role: string(1), key: bytes(2), range_end: bytes(3) });
