/** What the routes of a service port ask of their clients. */

/**
 * What a client must have before a method of a route answers, where the cluster has users (docs/operating/users.md):
 * - `nothing`: anybody is answered.
 * - `user`: it is a user, with whichever roles.
 * - `keys`: a user, with rights on the keys that the request names; those are checked where its commands and queries run.
 * - `root`: a user with the role root.
 */
export type Need = "nothing" | "user" | "keys" | "root";
