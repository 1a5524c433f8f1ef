/** The access requirements of the routes of a service port. */

/**
 * What a method of a route requires if authentication is enabled (docs/operating/users.md):
 * - `nothing`: no credentials.
 * - `user`: any authenticated user.
 * - `keys`: a user with permissions on the keys of the request. The pipeline checks them for each command and query.
 * - `root`: a user with the role root.
 */
export type AccessRequirement = "nothing" | "user" | "keys" | "root";
