/**
 * The writes of the client library, and their options. The compiler compares this table with the library's types: a new
 * method must be listed as a write or as a read, and a new option of a write must be listed too.
 */
import type { ApplyResult } from "../../client/apply/from_object.ts";
import type { libraryClasses } from "./library_classes.ts";

const put = ["ifAbsent", "ifRevision", "lease", "ttlMs", "large", "requestId", "message"] as const;
const remove = ["ifRevision", "requestId", "message"] as const;
const apply = [
  "dryRun",
  "ifRevision",
  "failOnHotfix",
  "allowEmpty",
  "allowShrink",
  "allowAnyPrefix",
  "requestId",
  "message",
] as const;
const undo = ["atomic", "asDeployment", "message"] as const;
const lock = ["ttlMs", "value", "command"] as const;
const memberChange = ["dryRun"] as const;

/** `Class.method().name` is a function of the method's result. */
export const libraryWrites = {
  "Client.put": put,
  "Client.delete": remove,
  "Client.deleteRange": ["allowAnyPrefix", "requestId", "message"],
  "Client.txn": ["allowAnyPrefix", "large", "requestId", "message"],
  "Client.update": ["message"],
  "Client.incr": ["requestId"],
  "Client.apply": apply,
  "Client.apply().undo": undo,
  "Client.rollback": ["deployment", "dryRun", "failOnHotfix", "message"],
  "View.put": put,
  "View.delete": remove,
  "View.update": ["message"],
  "View.incr": ["requestId"],
  "View.apply": apply,
  "View.apply().undo": undo,

  "ClientLeases.grant": ["ttlMs", "id", "requestId"],
  "ClientLeases.renew": ["requestId"],
  "ClientLeases.revoke": ["requestId"],
  "ClientLeases.keepAlive": [],
  "KeptLease.revoke": [],
  "KeptLease.asyncDispose": [],
  "Client.lock": [...lock, "holders"],
  "Client.tryLock": [...lock, "holders"],
  "Client.oncePer": [...lock, "wait"],
  "Election.campaign": ["ttlMs"],
  "Lock.release": [],
  "Lock.asyncDispose": [],
  "Client.register": ["ttlMs"],
  "Registration.release": [],
  "Registration.asyncDispose": [],
  "Client.close": ["release"],
  "Client.asyncDispose": [],

  "Admin.addLearner": memberChange,
  "Admin.promote": memberChange,
  "Admin.setVoters": memberChange,
  "Admin.removeMember": memberChange,
  "Admin.transferLeadership": [],
  "Admin.raiseLevel": [],
  "Admin.createSpace": [],
  "Admin.changeSpace": [],
  "Admin.removeSpace": ["force"],
  "Admin.setAuth": [],
  "Admin.addUser": [],
  "Admin.changeUser": [],
  "Admin.removeUser": [],
  "Admin.addRole": [],
  "Admin.changeRole": [],
  "Admin.removeRole": [],
  "Admin.changeSettings": [],
  "Admin.compact": [],
  "Admin.erase": ["revision"],
  "Admin.scrub": [],
  "Admin.createJoinToken": [],
  "Admin.revokeJoinToken": [],
  "Admin.rotateCa": [],
  "Admin.addCertificate": [],
  "Admin.issueCertificate": [],
  "Admin.updateContext": [],
  "Admin.revokeCertificate": [],
} as const;

export type LibraryWrite = keyof typeof libraryWrites;

/** The name of the write, and one name for each of its options, such as `Client.put with ttlMs`. */
export function namesOf(write: LibraryWrite): readonly string[] {
  return [write, ...libraryWrites[write].map((option) => `${write} with ${option}`)];
}

export const libraryWriteNames = (Object.keys(libraryWrites) as LibraryWrite[]).flatMap(namesOf);

/** The functions that write nothing. `Client.run` is internal: it sends the operation of another method. */
type Read =
  | `Admin.${"status" | "members" | "idOf" | "idsOf" | "spaces" | "space" | "settings" | "backupStatus" | "saveBackup"}`
  | `Admin.${"auth" | "signIn" | "users" | "user" | "roles" | "role" | "joinTokens" | "ca" | "certificates"}`
  | `Client.${"get" | "history" | "deployments" | "range" | "scan" | "revision" | "watch" | "mirror" | "waitFor" | "locks"}`
  | `Client.${"election" | "prefix" | "json" | "dispose" | "checkOptions" | "run" | "pinned"}`
  | `ClientLeases.${"timeToLive" | "list"}`
  | `Election.${"leader" | "observe"}`
  | `View.${"prefix" | "json" | "object" | "get" | "entry" | "entries" | "follow"}`
  | `ObjectView.${"get" | "follow"}`
  | `KeyValue.${string}`
  | "KeptLease.stop"
  | "Lock.check";

type Classes = typeof libraryClasses;
type Owners = { [Name in keyof Classes]: Classes[Name]["prototype"] } & Record<
  "Client.apply()" | "View.apply()",
  ApplyResult
>;

type NameOf<Key> = Key extends string ? Key : Key extends typeof Symbol.dispose ? "dispose" : "asyncDispose";

/** The options among the parameters, apart from limits and callbacks. Of several overloads, the last has all options. */
type OptionsOf<Parameters extends readonly unknown[]> =
  Required<Parameters> extends [...unknown[], infer Last]
    ? Extract<keyof NonNullable<Last>, "timeoutMs" | "release"> extends never
      ? never
      : Exclude<keyof NonNullable<Last> & string, "timeoutMs" | "signal" | `on${Capitalize<string>}`>
    : never;

type WithOptions<Name extends string, Option extends string> = Name extends Read
  ? never
  : Name | `${Name} with ${Option}`;

type DeclaredIn<Owner extends keyof Owners> = {
  [Key in keyof Owners[Owner]]-?: Owners[Owner][Key] extends (...parameters: infer Parameters) => unknown
    ? WithOptions<`${Owner}.${NameOf<Key>}`, OptionsOf<Parameters>>
    : never;
}[keyof Owners[Owner]];

type Declared = { [Owner in keyof Owners]: DeclaredIn<Owner> }[keyof Owners];
type Listed = { [Write in LibraryWrite]: WithOptions<Write, (typeof libraryWrites)[Write][number]> }[LibraryWrite];

// The compiler names each write or option that only the library or only the table has.
({}) satisfies Record<Exclude<Declared, Listed>, never>;
({}) satisfies Record<Exclude<Listed, Declared>, never>;
