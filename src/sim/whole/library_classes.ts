/** The classes that `proa/client` exports, apart from errors. */
import { Admin } from "../../client/admin.ts";
import { Client } from "../../client/client.ts";
import { KeyValue } from "../../client/keys/key_value.ts";
import { Election } from "../../client/leases/election.ts";
import { ClientLeases, KeptLease } from "../../client/leases/leases.ts";
import { Lock } from "../../client/leases/lock.ts";
import { Registration } from "../../client/leases/registration.ts";
import { ObjectView } from "../../client/views/object_view.ts";
import { View } from "../../client/views/view.ts";

export const libraryClasses = {
  Admin,
  Client,
  ClientLeases,
  Election,
  KeptLease,
  KeyValue,
  Lock,
  ObjectView,
  Registration,
  View,
};
